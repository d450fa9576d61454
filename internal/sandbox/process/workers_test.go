package process_test

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// workersApp has a FIFO, so that a call that reads it and one that writes it complete only if they run at once.
const workersApp = `
import os, random, sys, tempfile, threading, types
fifo = tempfile.mkdtemp() + "/fifo"
os.mkfifo(fifo)
random.seed(1)
numpy = sys.modules["numpy.random"] = types.SimpleNamespace(seed=lambda: seeded.append(os.getpid()))
seeded = []

def handler(event, context):
    return eval(event)
`

// startWorkers starts workersApp for two calls at once. It runs code at import.
func startWorkers(t *testing.T, code string) sandbox.Sandbox {
	t.Helper()
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": workersApp + code})
	fn.Concurrency = 2
	return started(t, newRuntime(t, nil), fn, file)
}

// evaluate starts a call, and returns a channel for its result or error.
func evaluate(ctx context.Context, s sandbox.Sandbox, id, expression string) <-chan string {
	out := make(chan string, 1)
	deadline, _ := ctx.Deadline()
	go func() {
		res, err := s.Invoke(ctx, &sandbox.Call{ID: id, Payload: []byte(`"` + expression + `"`), Deadline: deadline})
		if err != nil {
			out <- err.Error()
			return
		}
		out <- string(res.Payload) + string(res.FunctionError)
	}()
	return out
}

func TestWorkersRunAtOnceWithTheirOwnSeeds(t *testing.T) {
	t.Parallel()
	s := startWorkers(t, "")
	const state = " or [seeded == [os.getpid()], random.random()]"
	first := evaluate(t.Context(), s, "1", "open(fifo).close()"+state)
	a, b := <-evaluate(t.Context(), s, "2", "open(fifo, 'w').close()"+state), <-first
	if a == b || !strings.HasPrefix(a, "[true, ") || !strings.HasPrefix(b, "[true, ") {
		t.Errorf("%s and %s", a, b)
	}
}

func TestWorkerFailsAlone(t *testing.T) {
	t.Parallel()
	s := startWorkers(t, "")
	other := evaluate(t.Context(), s, "other", "open(fifo).read()")
	for expression, want := range map[string]string{
		"os._exit(3)": "exited with status 3", "sys.exit()": "exited with status 0",
		"os.kill(os.getpid(), 9)": "killed by signal 9",
	} {
		got := <-evaluate(t.Context(), s, "crash", expression)
		if !strings.Contains(got, want) || !strings.Contains(got, "Runtime.ExitError") {
			t.Errorf("%s: %s", expression, got)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if got := <-evaluate(ctx, s, "hangs", "threading.Event().wait()"); !strings.Contains(got, api.ErrDeadline.Error()) {
		t.Errorf("a call that hangs: %s", got)
	}
	// Both workers are busy, so this needs a replacement of the one that hangs.
	if got := <-evaluate(t.Context(), s, "last", "open(fifo, 'w').write('alive')"); got != "5" {
		t.Fatalf("the next call: %s", got)
	}
	if got := <-other; got != `"alive"` {
		t.Errorf("the other call: %s", got)
	}
}

func TestWorkersNeedAForkableImport(t *testing.T) {
	t.Parallel()
	r := newRuntime(t, nil)
	for want, code := range map[string]string{
		"the thread 'poll'": "threading.Thread(name='poll', target=threading.Event().wait).start()",
		"a socket":          "import socket\npair = socket.socketpair()",
		"event loop":        "import asyncio\nloop = asyncio.new_event_loop()\nloop.add_signal_handler(1, print)",
	} {
		fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": workersApp + code})
		fn.Concurrency = 2
		s, err := r.Start(t.Context(), fn, file, nil)
		if err == nil {
			t.Fatalf("it started with %s; close: %v", want, s.Close())
		}
		if !errors.Is(err, sandbox.ErrCrashed) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

// inBothWorkers evaluates an expression in each of two workers.
func inBothWorkers(t *testing.T, s sandbox.Sandbox, expression, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	first := evaluate(ctx, s, "1", "open(fifo).close() or "+expression)
	if a, b := <-evaluate(ctx, s, "2", "open(fifo, 'w').close() or "+expression), <-first; a != want || b != want {
		t.Errorf("%s: %s and %s, want %s", expression, a, b, want)
	}
}

func TestWorkersHavePrivateFilePositions(t *testing.T) {
	t.Parallel()
	s := startWorkers(t, `
os.chdir(tempfile.mkdtemp())
with open("data", "w") as f:
    f.write("abc")
readers = [os.open("data", flags) for flags in (os.O_RDONLY, os.O_NOFOLLOW, os.O_RDWR | os.O_APPEND)]
for fd in readers:
    os.read(fd, 1)
os.open("data", os.O_PATH)
os.remove("data")
logs = [open(mode, mode, buffering=0) for mode in ("wb", "ab", "w+b", "a+b")]
`)
	inBothWorkers(t, s, "[os.read(fd, 1).decode() for fd in readers]", `["b", "b", "b"]`)
	inBothWorkers(t, s, "any(map(os.get_inheritable, readers))", "false")
	inBothWorkers(t, s, "[log.write(b'x') for log in logs]", "[1, 1, 1, 1]")
	inBothWorkers(t, s, "[os.path.getsize(log.name) for log in logs]", "[2, 2, 2, 2]")
}

func TestWorkersHavePrivateEventLoops(t *testing.T) {
	t.Parallel()
	s := startWorkers(t, `
import asyncio
loop = asyncio.new_event_loop()
asyncio.set_event_loop(loop)
loop.run_until_complete(asyncio.sleep(0))
shared, _ = os.pipe()
`)
	inBothWorkers(t, s, "loop.add_reader(shared, print)", "null") // a shared epoll instance would reject the second
	inBothWorkers(t, s, "loop.run_until_complete(asyncio.gather(asyncio.to_thread(abs, -7)))", "[7]")
}

func TestWorkersUseOpenMP(t *testing.T) {
	t.Parallel()
	if found, _ := filepath.Glob("/usr/lib/*/libgomp.so.1"); len(found) == 0 {
		needtest.Lacks(t, "no libgomp")
	}
	const team = `
import ctypes
def team() -> int:
    members = set()
    body = ctypes.CFUNCTYPE(None, ctypes.c_void_p)(lambda _: members.add(threading.get_ident()))
    ctypes.CDLL("libgomp.so.1").GOMP_parallel(body, None, 3, 0)
    return len(members)
team()
`
	inBothWorkers(t, startWorkers(t, team), "team()", "3")
	const beforeGCC9 = `
lookup = ctypes.CDLL.__getitem__
ctypes.CDLL.__getitem__ = lambda self, name: lookup(self, name.replace("omp_pause", "missing"))
`
	inBothWorkers(t, startWorkers(t, team+beforeGCC9), "team()", "1")
}
