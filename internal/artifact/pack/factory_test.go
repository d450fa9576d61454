package pack_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

const factory = "def create_app(config: dict[str, int] | None = None):\n    app = Flask(__name__)\n    return app\n"

func TestFactoriesAreDetected(t *testing.T) {
	for _, c := range []struct {
		files files
		want  string // the handler, the command, or a part of the error
	}{
		{files{"app.py": factory}, "app.create_app()"},
		{files{"app.py": factory, "wsgi.py": "app = create_app()"}, "wsgi.app"},
		{files{"shop/__init__.py": factory, "shop/app.py": factory, "tests/__init__.py": factory}, "shop.create_app()"},
		{files{"src/shop/__init__.py": "from .web import db, make_app\r\n"}, "shop.make_app()"},
		{files{"src/shop/__init__.py": "", "src/shop/main.py": "app = FastAPI()"}, "shop.main.app"},
		{files{"a/__init__.py": factory, "b/__init__.py": factory}, "--web --handler 'a.create_app()'"},
		{files{"app.py": "def create_app(\n  name: str, debug=False): pass"}, `--handler 'app:create_app(name="...")'`},
		{files{"library/__init__.py": "app = Celery()", "README": ""}, "no start command"},
		{files{"Procfile": `web: gunicorn app:create_app("a b") -w 2`}, `gunicorn 'app:create_app("a b")' -w 2`},
		{files{"Procfile": `web: gunicorn " app:create_app()"`}, `gunicorn " app:create_app()"`},
	} {
		a, err := pack.OpenServer(folder(t, c.files), "")
		if err != nil && !strings.Contains(err.Error(), c.want) || err == nil && a.Handler+a.Command != c.want {
			t.Errorf("%q: %+v, %v; want %s", c.files, a, err, c.want)
		}
	}
}

func TestFactoriesCanBeNamed(t *testing.T) {
	dir := folder(t, files{"src/shop/__init__.py": factory})
	for handler, want := range map[string]string{
		"shop:create_app()": "shop.create_app()", "shop:create_app": "shop.create_app()",
		`shop:create_app("a.b:c", n=[1, None])`: `shop.create_app("a\x2eb:c", n=[1, None])`,
		"shop:create_app(os.environ)":           "", "shop:create_app('a)": "", "other:create_app()": "",
	} {
		for range 2 { // the next deployment repeats what was stored
			a, err := pack.OpenApplication(dir, handler)
			if want == "" && errors.Is(err, pack.ErrUnclear) {
				break
			}
			if err != nil || a.Handler != want {
				t.Fatalf("%s: %+v, %v; want %q", handler, a, err, want)
			}
			handler = a.Handler
		}
	}
}

func TestRequestListenersAreNoHandlers(t *testing.T) {
	const (
		exported = "const handler = () => {};\nexport { handler };"
		imported = "import { handler } from './handler.js';\n"
	)
	server := files{"handler.js": exported, "index.js": imported + "polka().use(handler).listen(port);"}
	for _, c := range []struct {
		files files
		want  string
	}{
		{server, "node index.js"},
		{files{"handler.js": exported, "index.js": "", "env.js": "", "shims.js": ""}, "node index.js"},
		{files{"handler.js": "", "index.js": "", "server/adapter-index.js": ""}, "node index.js"},
		{with(server, files{"lambda.js": exported}), "lambda.handler"},
		{files{ // a server for trying a Lambda handler
			"handler.js": exported, "server.js": imported + "createServer((q, s) => handler(event(q))).listen(80);",
		}, "handler.handler"},
	} {
		dir := folder(t, c.files)
		a, err := pack.Open(dir, "", "")
		if errors.Is(err, pack.ErrUnclear) {
			a, err = pack.OpenServer(dir, "")
		}
		if err != nil || a.Handler+a.Command != c.want {
			t.Errorf("%q: %+v, %v; want %s", c.files, a, err, c.want)
		}
	}
}
