package process_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

// reachesSockets prints which of the sockets in $SOCKETS it can connect to. It fails if its own do not work.
const reachesSockets = `import multiprocessing, os, socket

def reaches(address: str) -> bool:
    with socket.socket(socket.AF_UNIX) as s:
        return s.connect_ex(address.replace("@", "\0")) == 0

def handler(event: object, context: object) -> str:
    os.chdir(os.environ["TMPDIR"])
    for own in ("own", f"@{os.environ['SOCKETS'][-40:]}{os.getpid()}"):
        with socket.socket(socket.AF_UNIX) as s:
            s.bind(own.replace("@", "\0"))
            s.listen()
            assert reaches(own), own
    ours, theirs = multiprocessing.Pipe()
    multiprocessing.get_context("fork").Process(target=theirs.send, args=(1,)).start()
    assert ours.recv() == 1
    return " ".join(os.path.basename(a) for a in os.environ["SOCKETS"].split() if reaches(a))
`

func TestWhichUnixSocketsFunctionsReach(t *testing.T) {
	t.Parallel()
	dir := privateDir(t)
	session := filepath.Join(dir, "user")
	if err := errors.Join(os.Mkdir(session, 0o755), os.Mkdir(dir+"/db", 0o755),
		os.Symlink("user", dir+"/link")); err != nil { // must not open the session's directory
		t.Fatal(err)
	}
	addresses := []string{session + "/bus", dir + "/db/database", dir + "/sibling", "@" + dir + "/abstract"}
	for _, address := range addresses {
		l, err := net.Listen("unix", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
	}
	check := func(t *testing.T, r *process.Runtime, network, want string) {
		t.Helper()
		fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": reachesSockets})
		fn.Network, fn.Env = network, map[string]string{"SOCKETS": strings.Join(addresses, " ")}
		if res, err := do(t, started(t, r, fn, file), ""); err != nil || string(res.Payload) != fmt.Sprintf("%q", want) {
			t.Errorf("network %q: reaches %s, want %q: %v", network, res.Payload, want, err)
		}
	}
	t.Run("namespaces", func(t *testing.T) {
		r := isolated(t)
		check(t, r, api.NetworkNone, "")
		check(t, r, api.NetworkHost, "abstract")
	})
	t.Run("landlock", func(t *testing.T) {
		r := newRuntime(t, nil)
		landlockOnly(t, r)
		r.SetSessionDir(session)
		const all = "bus database sibling abstract"
		want := all
		abi, _, _ := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
		if abi >= 6 {
			want = strings.TrimSuffix(want, " abstract")
		}
		if abi >= 9 {
			want = strings.TrimPrefix(want, "bus ")
		}
		check(t, r, "", want)
		check(t, r, api.NetworkHost, all)
	})
}
