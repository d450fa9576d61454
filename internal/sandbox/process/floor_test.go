package process_test

import (
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

func TestMachinesBelowTheFloor(t *testing.T) {
	t.Parallel()
	why := errors.New("no namespaces")
	for _, c := range []struct {
		level string
		why   error
		floor api.Restrictions
		want  string
	}{
		{api.IsolationLandlock, why, api.Restrictions{MinIsolation: api.IsolationLandlock}, ""},
		{api.IsolationLandlock, why, api.Restrictions{MinIsolation: api.IsolationNamespaces}, "only landlock: no names"},
		{api.IsolationLandlock, why, api.Restrictions{NoHostNetwork: true}, "private network: no namespaces"},
		{api.IsolationNamespaces, nil, api.Restrictions{MinIsolation: api.IsolationUsers}, "runs as root"},
		{api.IsolationUsers, nil, api.Restrictions{MinIsolation: api.IsolationUsers, NoHostNetwork: true}, ""},
	} {
		err := process.Reaches(c.level, c.why, &c.floor)
		if (err != nil) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s for %+v: %v", c.level, c.floor, err)
		}
	}
}

func TestClosedRange(t *testing.T) {
	t.Parallel()
	needs(t, api.NetworkOutbound)
	to := peer(t, func(*net.TCPConn) {})
	r := newRuntime(t, func(c *process.Config) { c.Closed = []string{to.Addr().Unmap().String() + "/32"} })
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": tcpClient})
	t.Cleanup(func() { r.Forget(fn.Artifact) })
	logs := wantResult(t, started(t, r, fn, file), to, "result = attempt(connect)", "ConnectionRefusedError")
	if !strings.Contains(logs, "a range that the operator has closed") {
		t.Errorf("log: %q", logs)
	}
}
