package main

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// devRun is "rubato dev" in this process.
type devRun struct {
	t    *testing.T
	dir  string
	env  map[string]string
	stop func() // interrupts it, and waits

	mu   sync.Mutex
	out  strings.Builder
	seen int // bytes of out that await has passed
}

func (r *devRun) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.out.Write(p)
}

func (r *devRun) output() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.out.String()
}

func (r *devRun) getenv(name string) string { return r.env[name] }

func (r *devRun) start(args ...string) {
	r.stop = tasks.Background(r.t.Context(), func(ctx context.Context) {
		root := newRoot(r.getenv)
		root.SetArgs(append([]string{"dev"}, args...))
		root.SetOut(r)
		root.SetErr(r)
		if err := root.ExecuteContext(ctx); err != nil {
			r.t.Errorf("%v\n%s", err, r.output())
		}
	})
	r.t.Cleanup(r.stop)
}

// await waits until the output since the last await matches all patterns, and returns the last one's last group.
func (r *devRun) await(patterns ...string) string {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	from, group := r.seen, ""
	for _, pattern := range patterns {
		re, at := regexp.MustCompile("(?m)"+pattern), []int(nil)
		for range tasks.Poll(ctx, 10*time.Millisecond) {
			if at = re.FindStringSubmatchIndex(r.output()[from:]); at != nil || r.t.Failed() {
				break
			}
		}
		if at == nil {
			r.t.Fatalf("no match for %s after byte %d:\n%s", pattern, from, r.output())
		}
		r.seen, group = max(r.seen, from+at[1]), r.output()[from:][at[len(at)-2]:at[len(at)-1]]
	}
	return group
}

// save replaces a file by a rename, as many editors do.
func (r *devRun) save(name, text string) {
	r.t.Helper()
	writeSources(r.t, r.dir, map[string]string{name + "~": text})
	if err := os.Rename(filepath.Join(r.dir, name+"~"), filepath.Join(r.dir, name)); err != nil {
		r.t.Fatal(err)
	}
}

// expect runs another command.
func (r *devRun) expect(code int, want string, args ...string) {
	r.t.Helper()
	var out strings.Builder
	got := run(r.t.Context(), args, r.getenv, strings.NewReader(`"horse"`), &out, &out)
	if got != code || !strings.Contains(out.String(), want) {
		r.t.Fatalf("rubato %v: exit code %d, want %d and %q:\n%s\n%s", args, got, code, want, &out, r.output())
	}
}

func TestDevRedeploysWhatChanges(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3")
	r := &devRun{t: t, dir: t.TempDir(), env: map[string]string{"RUBATO_SERVER": gateway, "RUBATO_TENANT": "dev-app"}}
	handler := func(result string) string {
		return "import os\ndef handler(event, context):\n    print('\\x1b[32mcalled\\x1b[0m')\n    return " + result + "\n"
	}
	const app = "app: shop\nvariables: {WORD: none}\nfunctions:\n  a: {path: a}\n  other:\n    path: b\n" +
		"    env: {WORD: '${WORD}'}\n"
	r.save("app.yaml", app)
	r.save("dev.env", "WORD=tea")
	r.save("a/app.py", handler("("))
	r.save("b/app.py", handler("os.environ['WORD']"))
	r.start(r.dir, "--listen", strings.TrimPrefix(gateway, "http://"), "--var-file", r.dir+"/dev.env", "--prune")
	r.await("^using the running cluster", "^error: create function a: .*did not start",
		`^other is at http://\S+$`, "^watching")
	r.expect(0, "tea", "invoke", "other")
	r.await(`^other \| called$`)

	r.save("a/app.py", handler("'one'"))
	r.await("^changed: .*a/app.py$", "^deployed a, version 1,", "^a is at")
	r.expect(0, "one", "invoke", "a")
	r.await(`^a     \| called$`)

	r.save("a/app.py", "def handler(event, context:\n")
	r.await("(?s)^changed.*(SyntaxError|Syntax error)", "^error: update function a:")
	r.save("dev.env", "WORD=coffee") // the broken function blocks no other
	r.await("^deployed other, version 2,", "^error: update function a: .*files have not changed")
	r.expect(0, "coffee", "invoke", "other")
	r.expect(1, "no apply of shop is recorded", "rollback", "--app", "shop")
	r.save("app.yaml", app+"    memroy: 1\n")
	r.await(`app.yaml:8: other: unknown key "memroy"`)
	r.expect(0, "one", "invoke", "a")

	r.save("app.yaml", app+"    secret: KEY\n")
	r.await("no secret KEY")
	r.save("a/app.py", handler("'two'"))
	r.await("(?s)^changed.*no secret KEY")
	r.expect(0, "", "secret", "set", "KEY")
	r.await("^deployed a, version 2,", "^deployed other, version 3,")

	r.save("app.yaml", "app: shop\nvariables: {WORD: none}\nfunctions: {a: {path: a}}")
	r.await("^done: delete function other")
	r.stop()
	r.expect(0, "two", "invoke", "a") // the cluster was not its own
	if n := strings.Count(r.output(), "\ndeployed "); n != 5 {
		t.Errorf("%d deployments, want 5:\n%s", n, r.output())
	}
}

// This is the guide's example, in the environment of a production cluster.
func TestDevStartsAndStopsACluster(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3")
	production := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("RUBATO_SERVER got %s %s", r.Method, r.URL)
	}))
	defer production.Close()
	r := &devRun{t: t, dir: t.TempDir(), env: map[string]string{"RUBATO_SERVER": production.URL}}
	r.save("hello/app.py", firstSnippet(t, "guides/dev.md", "python"))
	r.start(r.dir+"/hello", "--listen", "127.0.0.1:0", "--data", t.TempDir(), "--memory", "192", "--public")
	url := r.await("^ignoring RUBATO_SERVER", `^hello is at http://hello\.fn\.localhost:`, `^the cluster is up at (\S+)$`)
	r.expect(0, "hello", "invoke", "hello", "--server", url)
	r.await(`^hello \| called$`)
	r.expect(0, "192 MB", "versions", "hello", "--server", url)
	r.save("hello/requirements.txt", "absent\n")
	r.save("hello/app.py", "import absent\ndef handler(event, context): pass\n")
	r.await("^error: update function hello: ", "^the dependencies in requirements.txt .* --install")
	r.stop()
	if conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://")); err == nil {
		_ = conn.Close()
		t.Error("the gateway still listens")
	}
}

func TestDevRejectsOtherClustersAndWrongUsage(t *testing.T) {
	t.Parallel()
	tunnel := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.Header.Get("Authorization") != "" {
			t.Errorf("got %s %s with %v", r.Method, r.URL, r.Header)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer tunnel.Close()
	r := &devRun{t: t, dir: t.TempDir(), env: map[string]string{"RUBATO_TOKEN": "production"}}
	r.save("app.yaml", "app: shop")
	r.save("f/app.py", "")
	dev := func(code int, want, path string, flags ...string) {
		t.Helper()
		args := []string{"dev", filepath.Join(r.dir, path), "--listen", tunnel.Listener.Addr().String()}
		r.expect(code, want, append(args, flags...)...)
	}
	dev(1, "requires a token", ".")
	dev(1, "no such file", "missing")
	dev(2, "as a key of a function", "app.yaml", "--memory", "1GB")
	dev(2, "names its functions", ".", "--name", "f")
	dev(2, "want a file", ".", "--var-file", "-")
	dev(2, "need an app.yaml", "f", "--var", "A=b")
	dev(2, `function "a b"`, "f", "--name", "a b")
	for listen, local := range map[string]bool{
		"127.0.0.1:7070": true, "localhost:1": true, "[::1]:1": true,
		":7070": false, "0.0.0.0:7070": false, "192.0.2.1:7070": false, "example.org:7070": false, "localhost": false,
	} {
		if err := checkLoopback(listen); (err == nil) != local {
			t.Errorf("--listen %s: %v", listen, err)
		}
	}
}

// The second version exits after 2 s without a connection, so it passes only the fast check.
func TestDevWaitsUntilAServerAccepts(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3")
	const listen = "import os, socket, time\ns = socket.create_server(('', int(os.environ['PORT'])))\n"
	r := &devRun{t: t, dir: t.TempDir(), env: map[string]string{"RUBATO_TENANT": "dev-server"}}
	r.save("server.py", listen+"time.sleep(0.3)") // like gunicorn with a broken application
	r.start(r.dir, "--name", "web", "--command", "python3 server.py", "--listen", strings.TrimPrefix(gateway, "http://"))
	r.await("^error: create function web: .*did not start")
	r.save("server.py", listen+"s.settimeout(2)\nwhile True: s.accept()[0].close()")
	r.await("^deployed web, version 1,")
}
