package globald

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/messaging"
)

// planning feeds the planner with events and executes its actions. The loop owns it.
type planning struct {
	self  *replica
	core  *coordinator.Planner
	merge func(context.Context, []coordinator.ModelUpdate) error

	timer  *time.Timer              // for the planner's next tick
	known  map[string]*catalog.Zone // zones of the catalog
	joined map[string]string        // see catalog.JoinedZones
	adding map[string]bool          // zones whose registration is in progress
	acts   []coordinator.Action
	merges uint64 // successful ones
	// deployedRev is catalog.Catalog.DeployedRevision.
	deployedRev uint64
	progress    map[string]api.CatalogProgress // by zone; catalog.MaxZoneNames limits it
	// linksUnsent: a table failed to commit, so zones may not have pulled its links. The planner is then told that there
	// are none, and proposes them again.
	linksUnsent bool
}

// mergeTimeout limits one merge of the zones' trees.
const mergeTimeout = 20 * time.Second

func newPlanning(
	self *replica, core *coordinator.Planner, merge func(context.Context, []coordinator.ModelUpdate) error,
) *planning {
	return &planning{
		self: self, core: core, merge: merge, timer: time.NewTimer(time.Hour),
		known: map[string]*catalog.Zone{}, adding: map[string]bool{}, progress: map[string]api.CatalogProgress{},
	}
}

// onDigest handles a zone's load. A zone that is not in the catalog is registered by its first digest.
func (p *planning) onDigest(g *api.Digest) {
	if err := g.Validate(); err != nil {
		p.self.log.Warn("invalid digest ignored", "err", err)
		return
	}
	p.self.post(func() {
		if zone := p.registration(g); zone != nil && p.self.leads && !p.adding[g.Zone] && len(p.adding) < api.MaxZones {
			p.adding[g.Zone] = true
			p.propose(catalog.Command{Kind: catalog.PutZone, Zone: zone},
				func(bool) { delete(p.adding, g.Zone) }) // if this failed, the next digest retries
		}
		p.noteProgress(g)
		p.step(&coordinator.Event{Kind: coordinator.DigestArrived, Digest: *g})
	})
}

// registration returns what the catalog must store of a zone, or nil. The generation follows in a second step, since
// older replicas reject it.
func (p *planning) registration(g *api.Digest) *catalog.Zone {
	known, zone := p.known[g.Zone], &catalog.Zone{Name: g.Zone, Tier: g.Tier, Region: g.Region}
	switch {
	case known == nil:
		return zone
	case places.Of(g).Confined() && g.Epoch.Generation > max(known.Generation, 1):
		zone.Generation = g.Epoch.Generation
		return zone
	}
	return nil
}

// onUpdate handles a zone's offer of trees. Every replica keeps it, so that a new leader can merge it.
// Only the leader replies.
func (p *planning) onUpdate(m *messaging.Msg) {
	u, ok := messaging.Decode[wire.ModelUpdate](p.self.conn, m)
	if !ok || len(u.Trees) > wire.MaxTrees {
		return
	}
	reply := m.Reply
	p.self.post(func() {
		p.step(&coordinator.Event{Kind: coordinator.ModelOffered, Update: coordinator.ModelUpdate{
			Zone: u.Zone, Epoch: u.Epoch, Seq: u.Seq, Trees: u.Trees, Scorecard: u.Card, Averages: u.Averages,
		}})
		if p.self.leads && reply != "" {
			r := &wire.Reply{}
			if p.known[u.Zone] == nil { // its first digest is in flight, and the zone will offer again
				r.Code, r.Message = api.CodeUnavailable, "zone "+u.Zone+" is not registered yet"
			}
			p.self.conn.Send(reply, r)
		}
	})
}

// readCatalog gives the planner the catalog's zones and shares.
func (p *planning) readCatalog() error {
	var zones []catalog.Zone
	var shares []api.Share
	var pinned []string
	err := p.self.raft.ReadStale(func(c *catalog.Catalog) {
		zones, shares = c.Zones(), c.Shares()
		p.joined = c.JoinedZones()
		p.deployedRev = c.DeployedRevision()
		if len(zones) > api.MaxDigestZones { // otherwise the digests list all
			pinned = c.PinnedZones()
		}
	})
	if err != nil {
		return err
	}
	if !p.linksUnsent {
		shares = p.self.links.addTo(shares, "")
	}
	clear(p.known)
	var names []string
	for _, z := range zones {
		names = append(names, z.Name)
		p.known[z.Name] = &z
	}
	joined := slices.Sorted(maps.Keys(p.joined))
	p.step(&coordinator.Event{Kind: coordinator.ZonesChanged, Zones: names, Pinned: pinned, Joined: joined})
	p.step(&coordinator.Event{Kind: coordinator.SharesChanged, Shares: shares})
	return nil
}

func (p *planning) step(ev *coordinator.Event) {
	p.acts = p.core.Step(time.Now(), ev, p.acts[:0])
	for _, a := range p.acts {
		p.execute(a)
	}
	clear(p.acts)
}

func (p *planning) execute(a coordinator.Action) {
	switch a.Kind {
	case coordinator.Wake:
		p.timer.Reset(a.After)
	case coordinator.ProposeShares:
		p.self.links.set(a.Unstored)
		p.linksUnsent = false
		p.propose(catalog.Command{Kind: catalog.PutShares, Shares: a.Shares}, func(committed bool) {
			if !committed {
				p.linksUnsent = true
				_ = p.readCatalog() // it fails only if the replica stops
			}
		})
	case coordinator.ForgetZone:
		p.self.log.Info("silent zone removed from the catalog", "zone", a.Zone, "for", coordinator.ForgetAfter)
		p.propose(catalog.Command{Kind: catalog.DeleteZone, Name: a.Zone}, nil)
	case coordinator.Merge:
		p.self.spawn(mergeTimeout, func(ctx context.Context) {
			err := p.merge(ctx, a.Updates)
			if err != nil {
				p.self.warn("cannot merge the zones' trees", "err", err)
			}
			p.self.post(func() {
				if err == nil {
					p.merges++
				}
				p.step(&coordinator.Event{Kind: coordinator.MergeDone, MergeID: a.MergeID, OK: err == nil})
			})
		})
	}
}

// propose commits a command without blocking the loop. The loop learns of success by the change of the catalog.
// If then is given, it runs on the loop afterwards, also after a failure.
func (p *planning) propose(cmd catalog.Command, then func(committed bool)) {
	p.self.spawn(requestTimeout, func(ctx context.Context) {
		_, err := p.self.commit(ctx, cmd)
		if err != nil {
			p.self.log.Debug("not committed", "command", cmd.String(), "err", err)
		}
		if then != nil {
			p.self.post(func() { then(err == nil) })
		}
	})
}
