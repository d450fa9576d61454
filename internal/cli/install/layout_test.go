package install

import (
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

func TestModulesOfAPythonPackage(t *testing.T) {
	const named = "project.name = 'Shop.DB'\n"
	for _, c := range []struct {
		files files
		want  string
	}{
		{files{pyproject: named, "src/db/a.py": "", "x.py": ""}, "src: src"},
		{files{pyproject: named, "src/a.c": "", "db/__init__.py": "", "tests/__init__.py": "", "x.py": ""}, ".: db"},
		{files{pyproject: named, "shop_db.py": "", "x.py": ""}, ".: shop_db.py"},
		{files{pyproject: named, "a.py": "", "setup.py": ""}, ".: a.py"},
		{files{pyproject: named + "tool.uv.build-backend.module-root = 'py/lib'", "py/lib/a.py": ""}, "py/lib: py"},
		{files{pyproject: named + "tool.uv.build-backend.module-root = '..'", "a.py": ""}, ".: a.py"},
	} {
		p, err := readPythonPackage(write(t, t.TempDir(), c.files))
		must(t, err)
		if got := p.moduleRoot + ": " + strings.Join(p.entries, " "); got != c.want {
			t.Errorf("%q: got %q, want %q", c.files, got, c.want)
		}
	}
}

func TestPythonFindsSrcAndPthFiles(t *testing.T) {
	needtest.Programs(t, "python3")
	p := Find(write(t, t.TempDir(), files{pyproject: "[project]\nname = 'shop'\nversion = '2'", "src/shop/a.py": ""}))
	target := Target{Interpreter: pack.Python, Arch: runtime.GOARCH, Version: "3.11"}
	l, err := p.Install(t.Context(), target, Cache(t.TempDir()), io.Discard)
	must(t, err)
	dir := write(t, unpacked(t, l)+"/python", files{"a.pth": "more", "more/dep.py": "", "sitecustomize.py": "print(1)"})
	cmd := exec.CommandContext(t.Context(), "python3", "-Bc",
		"import shop.a, dep, importlib.metadata as m; print(m.version('shop'))")
	cmd.Env = append(os.Environ(), "PYTHONPATH="+dir, "LAMBDA_TASK_ROOT="+p.dir)
	if out, err := cmd.CombinedOutput(); string(out) != "1\n2\n" {
		t.Errorf("%v: %s", err, out)
	}
}

func TestProtocol(t *testing.T) {
	for text, want := range map[string]protocol{
		"app = FastAPI()": asgi, "async def app(scope, receive, send): ...": asgi, "app = Flask(__name__)": notASGI,
		"def f(event): ...": notASGI, "app = create_app()": maybeASGI,
	} {
		p := Find(write(t, t.TempDir(), files{requirements: "", "web/main.py": text}))
		if got := p.protocol("web.main.app(1.5)"); got != want || p.protocol("") != notASGI {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}
