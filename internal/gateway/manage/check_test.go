package manage

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

// Each zone replies with its states in order, and repeats the last one. "gone" is a zone without a leader.
func TestStartCheckAcrossZones(t *testing.T) {
	for name, c := range map[string]struct {
		own, far        string
		minWarm, status int
		want            string
	}{
		"one zone is enough":    {"starting ready", "failed", 0, 200, `"checked":true`},
		"another zone can":      {"skipped", "starting ready", 0, 200, `"checked":true`},
		"no zone can":           {"skipped", "gone", 0, 200, `"checked":false`},
		"min_warm asks all":     {"ready", "starting failed", 1, 502, `"detail":{"zone":"far","node":"n","output":"oops"}`},
		"a silent zone":         {"ready", "gone", 1, 200, `"checked":true`},
		"a slow zone":           {"ready", "starting", 1, 200, "zone far was still starting it"},
		"a site copies":         {"ready", "copying copying failed", 1, 502, "did not start on node n"},
		"a slow site":           {"ready", "copying", 1, 200, "not tested everywhere: zone far was still copying"},
		"this site is slow":     {"copying", "ready", 0, 200, "not tested everywhere: zone test was still copying"},
		"only a slow site can":  {"skipped", "copying", 0, 504, "zone far was still copying the code"},
		"the leader changes":    {"starting gone gone starting failed", "ready", 0, 502, "did not start on node n: why"},
		"the leader stays away": {"starting gone", "skipped", 0, 200, "its leader does not reply"},
		"rollback, broken site": {"ready", "failed", 1, 200, "zone far: the new version does not start: why"},
		"rollback, broken here": {"failed", "ready", 0, 200, "zone test: the new version does not start"},
		"rollback, hangs here":  {"starting", "ready", 0, 200, "zone test was still starting it"},
		"rollback, all broken":  {"failed", "failed", 1, 502, "did not start on node n"},
		"it never starts":       {"starting", "ready", 0, 504, "was not deployed"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				states, abandoned := map[string][]string{"test": strings.Fields(c.own), "far": strings.Fields(c.far)}, false
				d := newFixture(t, "off")
				d.admin = admintest.New("test", func(to, kind, arg string) (string, error) {
					if kind != "stage" {
						return map[string]string{"status": `{"zones": [{"name": "far"}]}`, "nodes": "[]"}[kind], nil
					}
					tasks.Sleep(t.Context(), checkRetryInterval)
					mu.Lock()
					defer mu.Unlock()
					var req admin.StageRequest
					err := wire.Decode([]byte(arg), &req)
					state := states[to][0]
					states[to] = states[to][min(1, len(states[to])-1):]
					if abandoned = abandoned || req.Function == nil; state == "gone" {
						err = api.ErrUnavailable
					}
					if state == "copying" {
						return `{"state": "starting", "copying": true}`, nil
					}
					return fmt.Sprintf(`{"state": %q, "reason": "why", "node": "n", "output": "oops"}`, state), err
				})
				d.rewire(t)
				body := fmt.Sprintf(`{"runtime": "process", "artifact": %q, "min_warm": %d}`, d.put("one"), c.minWarm)
				began := time.Now()
				path := fmt.Sprint("/v1/functions/g?check=true&anywhere=", strings.HasPrefix(name, "rollback"))
				d.want(d.do("PUT", path, "", body), c.status, c.want)
				if strings.Contains(c.want, "copying") && c.status == 200 && time.Since(began) > 2*checkCopyTimeout {
					t.Errorf("the check has waited for %v", time.Since(began))
				}
				if _, deployed := d.z.Deployed["default/g"]; deployed != (c.status == 200) || abandoned == deployed {
					t.Errorf("deployed: %v, abandoned: %v", deployed, abandoned)
				}
			})
		})
	}
}

func TestStartCheckOfAWaveNeedsNoCoordinator(t *testing.T) {
	client := admintest.New("test", func(to, kind, _ string) (string, error) {
		if to != "far" || kind != "stage" {
			return "", api.ErrDeadline
		}
		return `{"state": "failed", "reason": "why", "node": "n"}`, nil
	})
	check := newStartCheck(zones{admin: client, own: "test"}, &api.Function{Name: "g"}, nil, checkMode{on: true})
	check.wave = []string{"far"}
	skipped, err := check.run(t.Context())
	if !errors.Is(err, api.ErrFunction) {
		t.Errorf("skipped %q, error %v; want the failure of zone far", skipped, err)
	}
}

// Only another zone can test the version, and the coordinators that know this zone have no leader for a while.
func TestStartCheckWaitsForAnElection(t *testing.T) {
	for election, want := range map[time.Duration]struct {
		status int
		text   string
	}{
		3 * time.Second:         {502, "did not start on node n"},
		5500 * time.Millisecond: {502, "did not start on node n"},
		time.Minute:             {503, "was not deployed, because the zones that could test it are unknown"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var electedAt time.Time // the election begins with the check
			d := newFixture(t, "off")
			d.admin = admintest.New("test", func(to, kind, _ string) (string, error) {
				switch {
				case to == "coordinator" && time.Now().Before(electedAt):
					return "", messaging.ErrNoResponders
				case to == "coordinator":
					return `{"zones": [{"name": "far"}]}`, nil
				case kind != "stage":
					return "[]", nil
				case to == "far":
					return `{"state": "failed", "reason": "why", "node": "n"}`, nil
				case electedAt.IsZero():
					electedAt = time.Now().Add(election)
				}
				return `{"state": "skipped"}`, nil
			})
			d.rewire(t)
			body := fmt.Sprintf(`{"runtime": "process", "artifact": %q}`, d.put("one"))
			d.want(d.do("PUT", "/v1/functions/g?check=true", "", body), want.status, want.text)
			if _, deployed := d.z.Deployed["default/g"]; deployed {
				t.Errorf("an election of %v has let the broken version through", election)
			}
		})
	}
}
