package process

import (
	"errors"
	"os/exec"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/launch"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

func TestTimeoutsDoNotLowerTheIsolation(t *testing.T) {
	t.Parallel()
	err := Lacks(api.NetworkOutbound)
	if err != nil {
		needtest.Lacks(t, err)
	}
	want, _ := findIsolation() // Lacks has checked the error
	attempts := 0
	got, err := probeIsolation(func(cmd *exec.Cmd) error {
		attempts++
		if attempts%3 != 0 { // each probe times out twice
			return launch.ErrTimeout
		}
		return cmd.Start()
	})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(got.capabilities(), want.capabilities()) {
		t.Errorf("the node has %v, want %v", got.capabilities(), want.capabilities())
	}
	if network := got.network(&api.Function{Isolated: true}); network != api.NetworkOutbound {
		t.Errorf("functions get the network %q", network)
	}
}

func TestProbeThatAlwaysTimesOutIsAnError(t *testing.T) {
	t.Parallel()
	attempts := 0
	got, err := probeIsolation(func(*exec.Cmd) error {
		attempts++
		return launch.ErrTimeout
	})
	if got != nil || !errors.Is(err, launch.ErrTimeout) || attempts != maxProbeAttempts {
		t.Errorf("after %d attempts: %+v, %v", attempts, got, err)
	}
}

func TestProbeThatFailsLowersTheIsolation(t *testing.T) {
	t.Parallel()
	got, err := probeIsolation(func(*exec.Cmd) error { return errors.ErrUnsupported })
	if err != nil || got.level != api.IsolationProcess || !errors.Is(got.why, errors.ErrUnsupported) {
		t.Errorf("%+v, %v", got, err)
	}
}
