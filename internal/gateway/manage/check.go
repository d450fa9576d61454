package manage

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

const (
	// checkLeaderTimeout is how long a check waits for the next leader of a zone that has begun to start the version.
	checkLeaderTimeout = 10 * time.Second
	checkRetryInterval = 250 * time.Millisecond
	// checkCopyTimeout is how long a check waits for a site to copy the code, if another zone can start the version.
	// With checkMode.anywhere, it also limits the wait for a slow start.
	checkCopyTimeout = 10 * time.Second
	// checkZonesTimeout is how long a check waits for the coordinators' list of zones: as long as a change waits for
	// their leader.
	checkZonesTimeout = 6 * time.Second
)

// checkMode is the start check that a request asks for. See wire.Run.FastCheck and wire.Run.Discard. With
// anywhere, the check fails only if the version starts in no zone: one broken site must not block a rollback.
type checkMode struct{ on, fast, discard, anywhere bool }

func checkParam(r *http.Request) (m checkMode, err error) {
	if m.on, err = httpio.BoolParam(r, "check"); err == nil {
		m.fast, err = httpio.BoolParam(r, "fast")
	}
	if err == nil {
		m.discard, err = httpio.BoolParam(r, "discard")
	}
	if err == nil {
		m.anywhere, err = httpio.BoolParam(r, "anywhere")
	}
	return m, err
}

// startCheck starts sandboxes of a version before it is deployed. Unless discarded, they serve its first calls.
type startCheck struct {
	zones  zones
	id     string
	f      api.Function
	mode   checkMode
	sites  []string // f.Sites within the limit of its tenant
	wave   []string // unless nil, the only zones that may start the version
	atHome bool     // see admin.StageRequest

	mu    sync.Mutex
	views map[string]zoneview.Stage // the last reply of each zone that was asked
}

// startFailure is the detail of the error about a version that did not start.
type startFailure struct {
	Zone   string `json:"zone"`
	Node   string `json:"node"`
	Output string `json:"output"`
}

func newStartCheck(z zones, f *api.Function, sites []string, mode checkMode) *startCheck {
	return &startCheck{
		zones: z, id: rand.Text(), f: *asStored(f), mode: mode, sites: sites, views: map[string]zoneview.Stage{},
	}
}

// asStored returns a copy of a new version with what the coordinators will add.
func asStored(f *api.Function) *api.Function {
	stored := *f
	if f.Runtime == api.RuntimeProcess {
		stored.HoldMemory, stored.Isolated = true, true
	}
	return &stored
}

// run fails if the version does not start. skipped says why no zone could test it; it is empty if the version has
// started. One zone is enough, preferably this one, unless each zone keeps sandboxes of the function warm.
func (c *startCheck) run(ctx context.Context) (skipped string, err error) {
	if w := c.f.Web; w != nil && w.Port != 0 && c.f.Network == api.NetworkHost {
		return "two versions cannot listen on one port of the node's network", nil
	}
	limited, cancel := context.WithTimeout(ctx, zoneview.StageTimeout)
	defer cancel()
	err = c.stage(limited)
	switch {
	case err != nil:
		return "", err
	case ctx.Err() != nil:
		return "", api.Hide(fmt.Errorf("%w: %w", api.ErrCanceled, ctx.Err()), api.ErrCanceled.Error())
	case c.started():
		return "", nil
	case len(c.failedZones()) > 0:
		zone := c.failedZones()[0]
		return "", c.failure(zone, c.views[zone])
	case limited.Err() != nil:
		return "", fmt.Errorf("%w: the new version of %s was not deployed, because it did not start within %v: %s",
			api.ErrDeadline, c.f.Name, zoneview.StageTimeout, c.unfinished(func(string) bool { return true }))
	}
	return c.whySkipped(), nil
}

func (c *startCheck) stage(ctx context.Context) error {
	if c.wave != nil {
		zones := c.zones.admin.Hosting(c.wave, c.f.Tenant)
		return c.stageIn(ctx, fanout.Only(zones...).Among(c.sites).Names, c.started)
	}
	zones := []string{c.zones.own}
	if c.f.MinWarm == 0 {
		if err := c.stageNearby(ctx); err != nil || c.started() {
			return err
		}
		if c.views[c.zones.own].State != zoneview.StageStarting {
			zones = nil
		}
	}
	others, err := c.otherZones(ctx)
	if err != nil { // the commit might find a leader a moment later, and would deploy an untested version
		return fmt.Errorf("the new version of %s was not deployed, because the zones that could test it are unknown: %w",
			c.f.Name, err)
	}
	zones = append(zones, c.zones.admin.Hosting(others, c.f.Tenant)...)
	return c.stageIn(ctx, zones, c.started)
}

// stageNearby stages the version where this zone's calls will run: here, or in the function's home zone. If the home
// cannot test the version, this zone does.
func (c *startCheck) stageNearby(ctx context.Context) error {
	stageIn := func(zone string) error { return c.stageIn(ctx, []string{zone}, func() bool { return true }) }
	c.atHome = true
	err := stageIn(c.zones.own)
	c.atHome = false
	home := c.views[c.zones.own].Home
	if err != nil || home == "" {
		return err
	}
	_ = c.zones.admin.Unstage(ctx, c.zones.own, c.id) // otherwise it expires
	err = stageIn(home)
	if err != nil || c.started() {
		return err
	}
	return stageIn(c.zones.own)
}

// otherZones returns the other zones in which the function may run.
func (c *startCheck) otherZones(ctx context.Context) ([]string, error) {
	if len(c.sites) > 0 && !c.f.HasZonePattern() {
		sites := slices.Compact(slices.Sorted(slices.Values(c.sites)))
		return slices.DeleteFunc(sites, func(zone string) bool { return zone == c.zones.own }), nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkZonesTimeout)
	defer cancel()
	names, err := c.zones.admin.OtherZones(ctx)
	if err != nil && !errors.Is(err, api.ErrCutOff) && ctx.Err() == nil { // a leader that hangs loses the first query
		retried, retryErr := c.zones.admin.OtherZones(ctx)
		if retryErr == nil {
			names, err = retried, nil
		}
	}
	return fanout.Only(names...).Among(c.sites).Names, err
}

// stageIn stages the version in zones. It returns at the first failure, and without MinWarm at the first success. It
// stops waiting for a site that has copied the code for checkCopyTimeout as soon as maySkip reports true.
func (c *startCheck) stageIn(ctx context.Context, zones []string, maySkip func() bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(fanout.Concurrency)
	for _, zone := range zones {
		all.Go(func() error {
			v := c.await(ctx, zone, maySkip)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.views[zone] = v
			switch {
			case v.State == zoneview.StageFailed && !c.mode.anywhere:
				return c.failure(zone, v)
			case v.State == zoneview.StageReady && c.f.MinWarm == 0:
				cancel()
			}
			return nil
		})
	}
	return all.Wait()
}

func (c *startCheck) failure(zone string, v zoneview.Stage) error {
	err := fmt.Errorf("%w: the new version of %s was not deployed, because it did not start on node %s: %s",
		api.ErrFunction, c.f.Name, v.Node, v.Reason)
	return gateway.WithDetail(err, startFailure{zone, v.Node, v.Output})
}

func (c *startCheck) failedZones() []string {
	zones := slices.Sorted(maps.Keys(c.views))
	return slices.DeleteFunc(zones, func(zone string) bool { return c.views[zone].State != zoneview.StageFailed })
}

// await returns the outcome in one zone, or the state StageStarting if ctx ends first or the zone is skipped.
func (c *startCheck) await(ctx context.Context, zone string, maySkip func() bool) zoneview.Stage {
	req := &admin.StageRequest{
		ID: c.id, Function: new(c.f.InZone(zone)), FastCheck: c.mode.fast, Discard: c.mode.discard, AtHome: c.atHome,
	}
	began := time.Now()
	last := zoneview.Stage{State: zoneview.StageStarting}
	var repliedAt time.Time
	for ctx.Err() == nil {
		v, err := c.zones.admin.StageWith(ctx, zone, req)
		dispensable := v.Copying || c.mode.anywhere
		switch {
		case err == nil && v.State != zoneview.StageStarting:
			return v
		case err == nil && dispensable && time.Since(began) >= checkCopyTimeout && maySkip():
			return v
		case err == nil:
			last = v
			repliedAt = time.Now()
		case time.Since(repliedAt) < checkLeaderTimeout:
			tasks.Sleep(ctx, checkRetryInterval)
		case ctx.Err() == nil:
			return zoneview.Stage{State: zoneview.StageSkipped, Reason: "its leader does not reply"}
		}
	}
	return last
}

// started reports whether the version has started in some zone.
func (c *startCheck) started() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, v := range c.views {
		if v.State == zoneview.StageReady {
			return true
		}
	}
	return false
}

// untested returns warnings about the zones where a successful check has failed, or for which it has not waited.
// Without MinWarm it needs only one zone, so of the latter only this one is worth naming.
func (c *startCheck) untested() []string {
	var failures []zoneError
	for _, zone := range c.failedZones() {
		failures = append(failures, zoneError{zone, errors.New(c.views[zone].Reason)})
	}
	warnings := warnOfZones("the new version does not start", failures)
	for _, zone := range slices.Sorted(maps.Keys(c.views)) {
		if why := c.views[zone].Warning; why != "" {
			warnings = append(warnings, fmt.Sprintf("the new version may fail calls in zone %s: %s", zone, why))
			break
		}
	}
	slow := c.unfinished(func(zone string) bool { return c.f.MinWarm > 0 || zone == c.zones.own })
	if slow != "" {
		warnings = append(warnings, "the new version was not tested everywhere: "+slow)
	}
	return warnings
}

// unfinished says what those of the named zones were doing that have no outcome.
func (c *startCheck) unfinished(named func(zone string) bool) string {
	var texts []string
	for _, zone := range slices.Sorted(maps.Keys(c.views)) {
		switch v := c.views[zone]; {
		case v.State != zoneview.StageStarting || !named(zone):
		case v.Copying:
			texts = append(texts, fmt.Sprintf("zone %s was still copying the code", zone))
		default:
			texts = append(texts, fmt.Sprintf("zone %s was still starting it", zone))
		}
	}
	return strings.Join(texts, ", ")
}

// whySkipped returns the reason of this zone, or that of the first one to which the function is pinned.
func (c *startCheck) whySkipped() string {
	asked := slices.Concat([]string{c.zones.own}, slices.Sorted(maps.Keys(c.views)))
	zones := fanout.Only(asked...).Among(c.sites).Among(c.wave).Names
	if len(zones) == 0 && c.wave != nil {
		return "the function may run in no zone of the first wave"
	}
	if len(zones) == 0 {
		return "no zone matches " + strings.Join(c.sites, " or ")
	}
	return fmt.Sprintf("zone %s: %s", zones[0], c.views[zones[0]].Reason)
}

// abandon terminates the sandboxes of a version that is not deployed. Zones that miss this do so after a while.
func (c *startCheck) abandon(ctx context.Context) {
	staged := fanout.Only(slices.Sorted(maps.Keys(c.views))...)
	fanout.Ask(context.WithoutCancel(ctx), staged, queryAllTimeout, func(ctx context.Context, zone string) (any, error) {
		return nil, c.zones.admin.Unstage(ctx, zone, c.id)
	})
}
