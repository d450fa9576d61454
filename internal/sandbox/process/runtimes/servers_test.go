package runtimes_test

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/sandbox/process/runtimes"
	"github.com/rubato-faas/rubato/internal/testkit/encodingtest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

const patience = time.Minute

// The applications in testdata have the same routes.
var applications = []struct{ name, interpreter, handler string }{
	{"wsgi", "python3", "wsgi.app"}, {"fetch", "nodejs", "worker.mjs"},
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// server is a running server of this package.
type server struct {
	*exec.Cmd
	address string
}

// start serves an application in testdata, as a node does.
func start(t *testing.T, interpreter, handler string, env ...string) *server {
	t.Helper()
	dir := t.TempDir()
	must(t, runtimes.Write(dir))
	args, ok := runtimes.Command(interpreter, dir, 128, true)
	if !ok {
		needtest.Lacks(t, "no "+interpreter)
	}
	port, err := freeport.Port()
	must(t, err)
	s := &server{exec.CommandContext(t.Context(), args[0], args[1:]...), fmt.Sprint("127.0.0.1:", port)}
	s.Dir, s.Stderr = "testdata", t.Output()
	s.Env = append(env, "_HANDLER="+handler, fmt.Sprint("PORT=", port), "TMPDIR="+dir,
		"PYTHONDONTWRITEBYTECODE=1")
	must(t, s.Start())
	t.Cleanup(func() { _ = s.Wait() }) // it is killed
	polltest.NoError(t, "the server listens", func() error {
		c, err := net.Dial("tcp", s.address)
		if err == nil {
			must(t, c.Close())
		}
		return err
	})
	return s
}

func forEachServer(t *testing.T, test func(*testing.T, *server)) {
	t.Parallel()
	for _, a := range applications {
		t.Run(a.name, func(t *testing.T) {
			t.Parallel()
			test(t, start(t, a.interpreter, a.handler))
		})
	}
}

// conn is one connection, so that a test notices when a server closes it or sends too much.
type conn struct {
	net.Conn
	t *testing.T
	r *bufio.Reader
}

func (s *server) dial(t *testing.T) *conn {
	t.Helper()
	c, err := net.Dial("tcp", s.address)
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	must(t, c.SetDeadline(time.Now().Add(patience)))
	return &conn{c, t, bufio.NewReader(c)}
}

// send writes a request, like "GET /", with headers, and then rest.
func (c *conn) send(request, rest string, headers ...string) {
	c.t.Helper()
	_, err := io.WriteString(c, strings.Join(append([]string{request + " HTTP/1.1", "Host: shop"}, headers...), "\r\n")+
		"\r\n\r\n"+rest)
	must(c.t, err)
}

func (c *conn) head(method string) *http.Response {
	c.t.Helper()
	r, err := http.ReadResponse(c.r, &http.Request{Method: method})
	must(c.t, err)
	return r
}

// expect reads a response, and compares "STATUS BODY".
func (c *conn) expect(want string) {
	c.t.Helper()
	r := c.head(http.MethodGet)
	body, err := io.ReadAll(r.Body)
	if got := fmt.Sprintf("%d %s", r.StatusCode, body); err != nil || got != want {
		c.t.Errorf("got %.200q, %v; want %.200q", got, err, want)
	}
}

const (
	chunked = "Transfer-Encoding: chunked"
	failed  = "500 the function failed; its log has the reason\n"
)

func TestOneConnectionCarriesEveryKindOfRequest(t *testing.T) {
	forEachServer(t, func(t *testing.T, s *server) {
		c, large := s.dial(t), strings.Repeat("x", 1<<20)
		c.send("POST /count", "hello", "Content-Length: 5")
		c.expect("200 5")
		c.send("PROPFIND /count", "2;a=b\r\nhe\r\n3\r\nllo\r\n0\r\nTrailer: x\r\n\r\n", chunked)
		c.expect("200 5")
		c.send("POST /", large, fmt.Sprint("Content-Length: ", len(large))) // nobody reads this body
		c.expect("200 hello")
		c.send("GET /fail", "")
		c.expect(failed)
		for path, length := range map[string]int64{"/": 5, "/endless": -1} {
			c.send("HEAD "+path, "")
			if r := c.head(http.MethodHead); r.StatusCode != http.StatusOK || r.ContentLength != length {
				t.Errorf("HEAD %s: %s with the length %d, want %d", path, r.Status, r.ContentLength, length)
			}
		}
		c.send("POST /count", "", "Content-Length: 2", "Expect: 100-continue")
		c.expect("100 ")
		_, err := io.WriteString(c, "hi")
		must(t, err)
		c.expect("200 2")
	})
}

func TestBodiesStreamBothWays(t *testing.T) {
	forEachServer(t, func(t *testing.T, s *server) {
		c := s.dial(t)
		c.send("POST /echo", "a", "Content-Length: 2")
		r, first := c.head(http.MethodPost), make([]byte, 1)
		_, err := io.ReadFull(r.Body, first)
		must(t, err)
		// A running request outlasts SIGTERM.
		must(t, s.Process.Signal(syscall.SIGTERM))
		_, err = io.WriteString(c, "b")
		must(t, err)
		if rest, err := io.ReadAll(r.Body); err != nil || string(first)+string(rest) != "ab" {
			t.Errorf("%s%s, %v", first, rest, err)
		}
		must(t, s.Wait())
	})
}

// The kernel may deliver a signal to any thread, but Python handles it only in the main one.
func TestPythonServersStopIfAnotherThreadGetsTheSignal(t *testing.T) {
	t.Parallel()
	for _, handler := range []string{"wsgi.app", "f.f"} {
		s := start(t, "python3", handler)
		c := s.dial(t)
		c.send("POST /echo", "{}", "Content-Length: 2")
		_, err := io.ReadAll(c.head(http.MethodPost).Body)
		must(t, err)
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", s.Process.Pid))
		must(t, err)
		for _, thread := range threads {
			if id, _ := strconv.Atoi(thread.Name()); id != s.Process.Pid {
				_ = syscall.Tgkill(s.Process.Pid, id, syscall.SIGTERM) // it may have exited
			}
		}
		hung := time.AfterFunc(patience, func() { _ = s.Process.Kill() })
		if err := s.Wait(); !hung.Stop() { // a second thread's signal may end it during its exit
			t.Errorf("%s has ignored the signal: %v", handler, err)
		}
	}
}

func TestBrokenBodiesDoNotLookComplete(t *testing.T) {
	forEachServer(t, func(t *testing.T, s *server) {
		c := s.dial(t)
		c.send("GET /break", "")
		if body, err := io.ReadAll(c.head(http.MethodGet).Body); err == nil {
			t.Errorf("a response that fails ends well after %q", body)
		}
		for header, body := range map[string]string{"Content-Length: 9": "half", chunked: "4\r\nhalf\r\n-1\r\n"} {
			c = s.dial(t)
			c.send("POST /count", body, header)
			must(t, c.Conn.(*net.TCPConn).CloseWrite())
			if got, _ := io.ReadAll(c); strings.Contains(string(got), " 200 ") { // a reset is fine, too
				t.Errorf("%s: %s", header, got)
			}
		}
	})
}

func TestUploadsNeedLittleMemory(t *testing.T) {
	const blocks, block = 192, 1 << 20
	forEachServer(t, func(t *testing.T, s *server) {
		c, data := s.dial(t), strings.Repeat("x", block)
		for header, frame := range map[string][2]string{
			fmt.Sprint("Content-Length: ", blocks*block): {data, ""},
			chunked: {fmt.Sprintf("%x\r\n%s\r\n", block, data), "0\r\n\r\n"},
		} {
			c.send("POST /count", "", header)
			for range blocks {
				_, err := io.WriteString(c, frame[0])
				must(t, err)
			}
			_, err := io.WriteString(c, frame[1])
			must(t, err)
			c.expect(fmt.Sprint("200 ", blocks*block))
		}
		status, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(s.Process.Pid), "status"))
		must(t, err)
		peakKB, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
		if t.Log("peak KB:", peakKB); err != nil || peakKB<<10 > blocks*block*3/4 {
			t.Errorf("the server used %d KB, %v", peakKB, err)
		}
	})
}

func TestHundredsOfConnectionsWaitAndStayOpen(t *testing.T) {
	forEachServer(t, func(t *testing.T, s *server) {
		must(t, s.Process.Signal(syscall.SIGSTOP)) // so they all are in the backlog
		var all []*conn
		for range 300 {
			all = append(all, s.dial(t))
		}
		must(t, s.Process.Signal(syscall.SIGCONT))
		for range 2 {
			for _, c := range all {
				c.send("GET /", "")
				c.expect("200 hello")
			}
		}
	})
}

func TestWSGIEnvironment(t *testing.T) {
	t.Parallel()
	c := start(t, "python3", "wsgi.app").dial(t)
	c.send("GET /env?SCRIPT_NAME,REMOTE_ADDR,SERVER_NAME,SERVER_PORT", "", "X-Forwarded-For: 203.0.113.9")
	c.expect("200 |127.0.0.1|shop|80")
	c.send("GET /env?SCRIPT_NAME,PATH_INFO,REMOTE_ADDR,wsgi.url_scheme,HTTP_X_RUBATO_REMOTE_ADDR,HTTP_COOKIE", "",
		"X-Forwarded-Prefix: /function/shop%3Alive", "X-Rubato-Remote-Addr: 192.0.2.1", "X_Rubato_Remote_Addr: x",
		"X-Forwarded-For: 203.0.113.9", "X-Forwarded-Proto: https", "Cookie: a=1", "Cookie: b=2")
	c.expect("200 |/env|192.0.2.1|https|192.0.2.1|a=1; b=2")
	c.send("POST /env?CONTENT_LENGTH", "2\r\nhi\r\n0\r\n\r\n", chunked) // Django reads no body without it
	c.expect("200 2")
	c.send("GET /header?a%0D%0AInjected:1", "")
	c.expect(failed)
}

// Middleware that guards /admin must see the path as the router does, at every URL.
func TestWSGIApplicationsSeeThePrefixOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{"": "", "1": "/function/shop:live"} {
		c := start(t, "python3", "wsgi.app", "RUBATO_PATH_PREFIX="+setting).dial(t)
		for _, path := range []string{"/env", "//env", "/%2Fenv", "/%2f/%65nv"} {
			c.send("GET "+path+"?SCRIPT_NAME,PATH_INFO,HTTP_X_FORWARDED_PREFIX", "",
				"X-Forwarded-Prefix: /function/shop%3Alive")
			c.expect("200 " + want + "|/env|/function/shop%3Alive")
		}
	}
}

func TestWSGIRedirectsStayInTheFunction(t *testing.T) {
	t.Parallel()
	hidden := start(t, "python3", "wsgi.app").dial(t)
	visible := start(t, "python3", "wsgi.app", "RUBATO_PATH_PREFIX=1").dial(t)
	for location, prefixed := range map[string]string{
		"/": "/run/shop/", "/login?next=/a#b": "/run/shop/login?next=/a#b", "/run/shopping": "/run/shop/run/shopping",
		"http://shop/a/": "http://shop/run/shop/a/", "HTTPS://Shop/a": "HTTPS://Shop/run/shop/a",
		"//shop/a": "//shop/run/shop/a",
		// These are relative, lead to another host, or name a function.
		"a/b": "", "?a=/b": "", "//other/a": "", `/\example/a`: "", "https://shop:8443/a": "", "https://other/a": "",
		"/run/shop": "", "/run/shop?a": "", "http://shop/run/shop/a": "", "/function/other/a": "",
	} {
		for _, c := range []struct {
			*conn
			prefix, want string
		}{{hidden, "/run/shop", cmp.Or(prefixed, location)}, {hidden, "", location}, {visible, "/run/shop", location}} {
			c.send("HEAD /redirect?"+url.PathEscape(location), "", "X-Forwarded-Prefix: "+c.prefix)
			if got := c.head(http.MethodHead).Header.Get("Location"); got != c.want {
				t.Errorf("%s with the prefix %q: got %s, want %s", location, c.prefix, got, c.want)
			}
		}
	}
}

func TestWSGIApplicationsCanTerminateTheirChildren(t *testing.T) {
	t.Parallel()
	s := start(t, "python3", "wsgi.app")
	for range 2 {
		c := s.dial(t)
		c.send("GET /fork", "")
		c.expect("200 hello")
	}
}

func TestFactoriesGetTheirArguments(t *testing.T) {
	t.Parallel()
	c := start(t, "python3", `shop.create_app('a\x2eb', ratio=0.5)`).dial(t) // in src
	c.send("GET /", "")
	c.expect("200 shop a.b 0.5")
}

func TestOpenLambdaRunsInTheThreadOfItsImport(t *testing.T) {
	t.Parallel()
	s := start(t, "python3", "f.f")
	c := s.dial(t)
	c.send("POST /", "[1]", "Content-Length: 3")
	c.expect("200 [true, [1]]")
	must(t, s.Process.Signal(syscall.SIGTERM))
	must(t, s.Wait())
}

func TestLazyRequestsAndResponsesActAsNativeOnes(t *testing.T) {
	t.Parallel()
	c := start(t, "nodejs", "lazy.mjs").dial(t)
	const uses = "text json bytes stream clone changed%20header inspect fields copy init subclass " +
		"proxy derived assigned frozen borrowed patched reflection"
	for name := range strings.FieldsSeq(uses) {
		c.send("POST /"+name, "{}", "Content-Length: 2")
		c.expect("200 same")
	}
}

func TestWorkersPassOnCompressedResponses(t *testing.T) {
	t.Parallel()
	c := start(t, "nodejs", "worker.mjs").dial(t)
	for _, path := range []string{"/proxy", "/proxy?copy"} {
		c.send("GET "+path, "", "Accept-Encoding: gzip")
		r := c.head(http.MethodGet)
		if body, err := io.ReadAll(r.Body); err != nil || string(body) != "hello" || r.Header["Content-Encoding"] != nil {
			t.Errorf("%s: %q, %v, %v", path, body, r.Header, err)
		}
	}
	c.send("GET /gzip", "") // what the handler has compressed itself stays so
	if r := c.head(http.MethodGet); r.Header.Get("Content-Encoding") != "gzip" {
		t.Error(r.Header)
	}
}

func TestWorkersRelayEachEncodingReadably(t *testing.T) {
	t.Parallel()
	c := start(t, "nodejs", "worker.mjs").dial(t)
	for _, preferred := range encodingtest.Encodings {
		origin := encodingtest.Origin(t, preferred)
		for _, accepted := range encodingtest.Visitors {
			c.send("GET /relay?"+origin, "", "Accept-Encoding: "+accepted)
			if got := encodingtest.Read(t, c.head(http.MethodGet), accepted); got != encodingtest.Page {
				t.Errorf("origin with %s, visitor with %q: %.80q", preferred, accepted, got)
			}
		}
	}
}

func TestWorkersPassOnRedirectsOfForwardedRequests(t *testing.T) {
	t.Parallel()
	s := start(t, "nodejs", "worker.mjs")
	c := s.dial(t)
	c.send("GET /relay?http://"+s.address+"/login", "")
	if r := c.head(http.MethodGet); r.StatusCode != http.StatusFound || r.Header.Get("Set-Cookie") != "session=1" {
		t.Errorf("%d %v", r.StatusCode, r.Header)
	}
}

func TestWorkersEditAndForwardBodies(t *testing.T) {
	t.Parallel()
	c := start(t, "nodejs", "worker.mjs").dial(t)
	for _, page := range []string{"longer-than-before", "hi", ""} {
		c.send("GET /edit?"+page, "")
		c.expect("200 " + page)
	}
	c.send("GET /edit?blob", "")
	c.expect("200 two parts")
	c.send("POST /forward?empty", "order", "Content-Length: 5")
	c.expect("200 0")
	c.send("POST /forward", "order", "Content-Length: 5")
	c.expect("200 5")
	c.send("POST /forward?edited", "order", "Content-Length: 5")
	c.expect("200 7")
	for request, length := range map[string]int64{"HEAD /edit?hi": 5, "GET /slow": 4} { // these keep their length
		c.send(request, "")
		method, _, _ := strings.Cut(request, " ")
		r := c.head(method)
		if _, err := io.ReadAll(r.Body); err != nil || r.ContentLength != length {
			t.Errorf("%s: length %d, want %d: %v", request, r.ContentLength, length, err)
		}
	}
}

func TestWorkersRunOnNodeWithoutModuleDetection(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "node")
	options := "NODE_OPTIONS="
	for _, o := range []string{"--no-experimental-detect-module", "--no-experimental-require-module"} {
		if exec.CommandContext(t.Context(), "node", o, "-e", "0").Run() == nil { // an old one has neither
			options += " " + o
		}
	}
	c := start(t, "nodejs", "plain.js", options).dial(t)
	c.send("GET /", "")
	c.expect("200 hello")
}

func TestATickReachesAWorkersListener(t *testing.T) {
	t.Parallel()
	c := start(t, "nodejs", "listeners.mjs").dial(t)
	const tick = "POST /cdn-cgi/handler/scheduled?cron=daily HTTP/1.1\r\nHost: localhost\r\n%s\r\n"
	_, err := fmt.Fprintf(c, tick, "X-Forwarded-For: 192.0.2.1\r\n") // a visitor
	must(t, err)
	c.expect("200 none")
	_, err = fmt.Fprintf(c, tick, "")
	must(t, err)
	c.expect("204 ")
	c.send("GET /", "")
	c.expect("200 daily")
}
