package zoned

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/zoned/catalogcache"
)

const (
	// discoveryBackoff is the minimum time between two searches for new models. It doubles after each failed
	// deployment, up to maxDiscoveryBackoff. discoveryInterval is the longest time without a search if nothing has
	// failed.
	discoveryBackoff    = 100 * time.Millisecond
	maxDiscoveryBackoff = 10 * time.Second
	discoveryInterval   = 5 * time.Second
	// peerModelsTimeout limits the wait for the models of other zones. Their replies are used for peerModelsTTL.
	peerModelsTimeout = 500 * time.Millisecond
	peerModelsTTL     = time.Second
)

// discovery deploys the models of the zone's attached servers, and lists them. It deletes none, since all zones share
// the catalog. It is safe for concurrent use.
type discovery struct {
	*env
	sched    *scheduler
	catalog  *catalogcache.Cache
	admin    *admin.Client
	reported chan struct{}          // a node has reported its server
	problem  atomic.Pointer[string] // why a model could not be deployed; nil if all are

	peersMu sync.Mutex // guards the rest
	peers   map[string][]admin.LiveModel
	askedAt time.Time
}

// run deploys models until ctx is done. Only the leader runs it.
func (d *discovery) run(ctx context.Context) {
	defer d.problem.Store(nil)
	for pause := discoveryBackoff; ; {
		err := d.deployMissing(ctx)
		if ctx.Err() != nil {
			return
		}
		d.recordOutcome(err)
		if pause = min(2*pause, maxDiscoveryBackoff); err == nil || errors.Is(err, api.ErrExists) {
			pause = discoveryBackoff
		}
		tasks.Sleep(ctx, pause)
		select {
		case <-d.reported:
		case <-time.After(discoveryInterval):
		case <-ctx.Done():
		}
	}
}

// recordOutcome keeps the outcome of a search, and logs the first failure of a series.
func (d *discovery) recordOutcome(err error) {
	if err == nil {
		d.problem.Store(nil)
	} else if d.problem.Swap(new(err.Error())) == nil {
		d.deps.Log.Warn("cannot deploy a model of the attached servers; retrying until it works", "err", err)
	}
}

// deployMissing stops at the first failure, unless that concerns only one model. The catalog ignores a model that it
// has, so zones and leaders need not agree on who deploys it.
func (d *discovery) deployMissing(ctx context.Context) (taken error) {
	models, err := read(ctx, d.sched, d.sched.view.Models)
	if err != nil {
		return err
	}
	for i := range models {
		f := api.FunctionOf(d.cfg.ModelTenant, &models[i])
		switch old, exists := d.catalog.Function(f.ID()); {
		case !exists:
			f.ModifiedMs = time.Now().UnixMilli()
			if _, err := d.catalog.Deployer().Deploy(ctx, f, "model-"+rand.Text()); err != nil {
				return fmt.Errorf("model %q: %w", f.Model, err)
			}
			d.deps.Log.Info("found a new model", "model", f.Model, "function", f.ID())
		case !old.IsModel():
			taken = fmt.Errorf("model %q: %w: function %s has its name: delete that function", f.Model, api.ErrExists, f.ID())
		}
	}
	return taken
}

// live serves admin.Client.LiveModels.
func (d *discovery) live(ctx context.Context, reachable bool) (admin.LiveModels, error) {
	var zones []string
	own, err := read(ctx, d.sched, func() []api.ServedModel {
		zones = d.sched.view.Reachable(time.Now())
		return d.sched.view.Models()
	})
	if err != nil {
		return admin.LiveModels{}, err
	}
	byName := map[string]admin.LiveModel{}
	if reachable {
		for _, m := range d.ofPeers(zones) {
			name := api.CanonicalModel(m.ID)
			m.Context = api.ShorterContext(m.Context, byName[name].Context)
			byName[name] = m
		}
	}
	for _, m := range own {
		model := admin.LiveModel{ID: m.ID, Context: api.ShorterContext(m.Context, byName[m.Name].Context)}
		if problem := d.problem.Load(); problem != nil {
			if f, _ := d.catalog.Function(d.cfg.ModelTenant + "/" + api.ModelFunction(m.ID)); !f.IsModel() {
				model.Problem = *problem
			}
		}
		byName[m.Name] = model
	}
	out := admin.LiveModels{Tenant: d.cfg.ModelTenant}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		out.Models = append(out.Models, byName[name])
	}
	return out, nil
}

// ofPeers returns the models of other zones with the same owner. A zone that does not reply in time keeps its last
// list: if it has failed, its grant expires.
func (d *discovery) ofPeers(zones []string) (models []admin.LiveModel) {
	d.peersMu.Lock()
	defer d.peersMu.Unlock()
	ctx, cancel := context.WithTimeout(d.tasks.Ctx, peerModelsTimeout)
	defer cancel()
	lists, expired := make([][]admin.LiveModel, len(zones)), time.Since(d.askedAt) > peerModelsTTL
	var all sync.WaitGroup
	for i, zone := range zones {
		var known bool
		if lists[i], known = d.peers[zone]; known && !expired {
			continue
		}
		all.Go(func() {
			switch reply, err := d.admin.LiveModels(ctx, zone, false); {
			case err != nil:
			case reply.Tenant == d.cfg.ModelTenant:
				lists[i] = reply.Models
			default:
				lists[i] = nil
			}
		})
	}
	if all.Wait(); expired {
		d.askedAt = time.Now()
	}
	d.peers = map[string][]admin.LiveModel{}
	for i, zone := range zones {
		d.peers[zone] = lists[i]
	}
	return slices.Concat(lists...)
}
