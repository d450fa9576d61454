package launch

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/sandbox/internal/prepare"
)

func TestSilentLauncherIsATimeout(t *testing.T) {
	for _, timeout := range []time.Duration{-time.Second, 20 * time.Millisecond} { // in the write, and in the read
		pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		node, launcher := os.NewFile(uintptr(pair[0]), "node"), os.NewFile(uintptr(pair[1]), "launcher")
		_, err = sendSpec(node, &prepare.Spec{}, timeout)
		if !errors.Is(err, ErrTimeout) {
			t.Errorf("with a timeout of %v: %v", timeout, err)
		}
		err = errors.Join(node.Close(), launcher.Close())
		if err != nil {
			t.Fatal(err)
		}
	}
}
