package clustertest

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
)

// WantNoLeaks fails unless the profile goroutineleak is empty at a scheduler, the live nodes of its zone, and the
// coordinators that are named.
func WantNoLeaks(t testing.TB, c *client.Client, coordinators ...string) {
	t.Helper()
	var nodes []zoneview.Node
	if err := c.Look(t.Context(), "nodes", &nodes); err != nil {
		t.Error(err)
	}
	daemons := []url.Values{{}}
	for _, n := range nodes {
		if n.Live {
			daemons = append(daemons, url.Values{"node": {n.Name}})
		}
	}
	for _, id := range coordinators {
		daemons = append(daemons, url.Values{"coordinator": {id}})
	}
	for _, daemon := range daemons {
		profile, err := leakProfile(t.Context(), c, daemon)
		if err != nil {
			t.Errorf("the profile of daemon %v: %v", daemon, err)
		}
		if bytes.Contains(profile, []byte("runtime.gopark")) { // each blocked goroutine's stack ends there
			file := filepath.Join(t.TempDir(), "leaks.pprof")
			err := os.WriteFile(file, profile, 0o600)
			stacks, toolErr := exec.CommandContext(t.Context(), "go", "tool", "pprof", "-traces", file).CombinedOutput()
			t.Errorf("daemon %v has leaked goroutines: %v\n%s", daemon, errors.Join(err, toolErr), stacks)
		}
	}
}

func leakProfile(ctx context.Context, c *client.Client, daemon url.Values) ([]byte, error) {
	r, err := c.Do(ctx, http.MethodGet, "/v1/profile/goroutineleak?"+daemon.Encode(), nil, nil)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	plain, err := gzip.NewReader(r.Body)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(plain)
}
