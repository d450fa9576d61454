//go:build integration

package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// The commits of the previous release, and of the one before it.
const previous, unsupported = "f2017737", "7acc3d6e"

// mixedZone starts a coordinator, the leader s1, the standby s2 and the node n1, and returns the gateways. The daemons
// old run a release.
func mixedZone(t *testing.T, release string, old ...string) (s *system, leader, standby string) {
	s = newSystem(t)
	s.keepsLeaders = true
	for _, daemon := range old {
		s.released[daemon] = progtest.Release(t, release)
	}
	s.globals(1)
	leader = s.zone("core", "core", "s1")
	s.node("core", "n1", 2)
	polltest.NoError(t, "reported", func() error {
		var n []zoneview.Node
		if err := connect(t, "default", leader).Look(t.Context(), "nodes", &n); err != nil || len(n) == 0 {
			return errors.Join(err, errors.New("no node"))
		}
		return nil
	})
	return s, leader, s.zone("core", "core", "s2")
}

// Streams and WebSockets pass a leader of the previous release, and reach its nodes.
func TestIntegrationWebCallsDuringAnUpgrade(t *testing.T) {
	for name, old := range map[string][]string{"leader": {"s1"}, "gateway and node": {"s2", "n1"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, _, addr := mixedZone(t, previous, old...)
			nodesUp(t, connect(t, "default", addr), 1)
			deployWeb(t, []string{addr})
			v := visitor{addr: addr, base: "http://" + addr + "/function/web"}
			if err := v.upload(7 << 20); err != nil {
				t.Error(err)
			}
			conn, err := v.socket(t)
			if err == nil {
				err = echoes(conn, "hello")
			}
			if err != nil {
				t.Errorf("WebSocket: %v", err)
			}
		})
	}
}

const tooOld = "runs a release older than 0.11.0"

func (s *system) awaitLog(daemon, want string) {
	s.t.Helper()
	polltest.NoError(s.t, "logged by "+daemon, func() error {
		if !strings.Contains(s.procs[daemon].log.String(), want) {
			return errors.New(want)
		}
		return nil
	})
}

// wantRejectedNode checks that the leader has drained the node, and that "rubato doctor" says why.
func wantRejectedNode(t *testing.T, leader, why string) {
	t.Helper()
	polltest.NoError(t, "drained", func() error {
		var n []zoneview.Node
		if err := connect(t, "default", leader).Look(t.Context(), "nodes", &n); err != nil || !n[0].Draining {
			return fmt.Errorf("%+v, %w", n, err)
		}
		out, err := exec.Command(progtest.Rubato(t), "doctor", "--server", "http://"+leader).CombinedOutput()
		if err == nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), "node core/n1: "+why) {
			return errors.New(string(out))
		}
		return nil
	})
}

func TestIntegrationOldNodeAndSchedulerAreRejected(t *testing.T) {
	t.Parallel()
	s, leader, _ := mixedZone(t, unsupported, "n1", "s2")
	s.awaitLog("s1", "node n1 "+tooOld)
	s.awaitLog("g1", "a scheduler of zone core "+tooOld)
	wantRejectedNode(t, leader, tooOld)
}
