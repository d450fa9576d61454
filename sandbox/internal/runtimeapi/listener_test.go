package runtimeapi

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/needtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// serve starts a server for the processes of a user.
func serve(t *testing.T, user int) *Server {
	t.Helper()
	ln, err := Listen(user)
	if err != nil {
		t.Fatal(err)
	}
	s := Serve(ln, &api.Function{Name: "f", Version: 1}, 64)
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// Another function, or another user of the machine, could take a function's calls otherwise.
func TestOnlyItsUserReachesARuntimeAPI(t *testing.T) {
	t.Parallel()
	const address = "RUBATO_TEST_ADDRESS"
	dial := func(to string) error {
		c, err := net.Dial("tcp", to)
		if err != nil {
			return err
		}
		if _, err := io.WriteString(c, "GET / HTTP/1.0\r\n\r\n"); err != nil {
			return errors.Join(err, c.Close())
		}
		b, err := io.ReadAll(c)
		if err == nil && len(b) == 0 {
			err = io.ErrUnexpectedEOF
		}
		return errors.Join(err, c.Close())
	}
	if to := os.Getenv(address); to != "" {
		if err := dial(to); err != nil {
			t.Fatal(err)
		}
		return
	}
	if os.Getuid() != 0 {
		needtest.Lacks(t, "only root can have other users")
	}
	const user, other = 65533, 65534
	l := serve(t, user)
	if err := dial(l.listener.Addr().String()); err != nil {
		t.Errorf("the node itself: %v", err)
	}
	for _, as := range []uint32{user, other} {
		cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run", "^"+t.Name()+"$")
		cmd.Env = []string{address + "=" + l.listener.Addr().String(), "GORACE=" + os.Getenv("GORACE")}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: as, Gid: as}}
		if out, err := cmd.CombinedOutput(); (err == nil) != (as == user) {
			t.Errorf("user %d: %v, %s", as, err, out)
		}
	}
}
