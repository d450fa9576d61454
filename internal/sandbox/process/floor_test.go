package process_test

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

func TestFloorIsolatesEveryVersion(t *testing.T) {
	t.Parallel()
	needs(t, api.NetworkOutbound)
	file := filepath.Join(t.TempDir(), "of-the-node")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for want, floors := range map[string][]*api.Restrictions{
		"visible": {nil}, "hidden": {{MinIsolation: api.IsolationLandlock}, {NoHostNetwork: true}},
	} {
		for _, floor := range floors {
			r := newRuntime(t, func(c *process.Config) { c.Restrictions = floor })
			for name, version := range map[string]func(*api.Function){
				"process": func(f *api.Function) { f.Isolation = api.IsolationProcess },
				"old":     func(f *api.Function) { f.Isolated = false },
			} {
				if got := prints(t, r, "test -e "+file+" && echo visible || echo hidden", version); got != want+"\n" {
					t.Errorf("%+v, %s version: the file is %s", floor, name, got)
				}
			}
		}
	}
}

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
		if errors.Is(err, api.ErrInvalid) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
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
