package process_test

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

// loading opens its port, and loads for a while once a connection waits.
const loading = `
import os, select, socket, struct, time
s = socket.create_server(("", int(os.environ["PORT"])))
select.select([s], [], [])
time.sleep(0.3)
`

func TestServerStartsWhenItAccepts(t *testing.T) {
	t.Parallel()
	startsWhenItAccepts(t, isolated(t))
}

func startsWhenItAccepts(t *testing.T, r *process.Runtime) {
	for name, c := range map[string]struct{ then, wantError string }{
		"closes":  {then: "while True: s.accept()[0].close()"},
		"ignores": {then: "held = []\nwhile True: held.append(s.accept())"},
		"resets": {then: `
while True:
    with s.accept()[0] as c: c.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))`},
		"fails": {then: "os._exit(1)", wantError: "before it accepted a connection"},
		// The kernel closes the files of a process after it has left its network, and inotify takes milliseconds each.
		"fails slowly": {wantError: "before it accepted a connection", then: `
import ctypes
libc = ctypes.CDLL(None)
for _ in range(40):
    libc.inotify_add_watch(libc.inotify_init(), b".", 1)
os._exit(1)`},
	} {
		t.Run(name, func(t *testing.T) {
			fn, file := source(t, "python3", "server.none", map[string]string{"server.py": loading + c.then})
			fn.Isolated = true
			fn.Web = &api.Web{Command: "exec python3 server.py"}
			t.Cleanup(func() { r.Forget(fn.Artifact) })
			if c.wantError == "" {
				if started(t, r, fn, file).(sandbox.Server).Overdue() {
					t.Error("the start has waited for its timeout")
				}
				return
			}
			s, err := r.Start(t.Context(), fn, file, nil)
			if err == nil {
				t.Fatalf("it has started; close: %v", s.Close())
			}
			if !strings.Contains(err.Error(), c.wantError) {
				t.Error(err)
			}
		})
	}
}
