package globald

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// zones returns the planner's zones with what the catalog has of them.
func (p *planning) zones() []coordinator.ZoneStatus {
	all := p.core.Status(time.Now())
	for i := range all {
		z := &all[i]
		z.Generation = p.known[z.Name].Generation
		z.JoinedSite = p.joined[z.Name]
		z.Behind = z.Digest.Health != nil && !z.Has(p.deployedRev)
		z.Stalled = new(p.progress[z.Name]).Stalled(time.Now())
	}
	return all
}

// noteProgress follows the revisions in a known zone's digests.
func (p *planning) noteProgress(d *api.Digest) {
	if d.Health != nil && p.known[d.Zone] != nil {
		progress := p.progress[d.Zone]
		progress.Observe(time.Now(), d.Health.Revision, p.deployedRev)
		p.progress[d.Zone] = progress
	}
}

// unlinked returns Status.Unlinked.
func (p *planning) unlinked() (all []coordinator.ZoneStatus) {
	for _, name := range slices.Sorted(maps.Keys(p.joined)) {
		if p.known[name] == nil {
			all = append(all, coordinator.ZoneStatus{
				Name: name, JoinedSite: p.joined[name], State: coordinator.ZoneUnlinked, Stale: true,
			})
		}
	}
	return all
}

// Zones returns Status.Zones and Status.Unlinked as this replica knows them, or nil if ctx is done first.
func (d *Daemon) Zones(ctx context.Context) []coordinator.ZoneStatus {
	result := make(chan []coordinator.ZoneStatus, 1)
	tasks.Send(ctx, d.self.mailbox, func() { result <- append(d.planning.zones(), d.planning.unlinked()...) })
	select {
	case all := <-result:
		return all
	case <-ctx.Done():
		return nil
	}
}

// functionZones replies with the api.FunctionZones of "tenant/name", as far as the digests tell.
func (d *Daemon) functionZones(ctx context.Context, q *wire.Query) *wire.QueryReply {
	var f *catalog.FunctionVersions
	var found api.FunctionZones
	tenant, name, _ := strings.Cut(q.Arg, "/")
	zones := d.Zones(ctx)
	err := d.self.raft.Read(ctx, func(c *catalog.Catalog) {
		f = c.Function(tenant, name)
		found.Revision = c.FunctionRevision(q.Arg)
		found.LastRollout = c.LastRollout(tenant, name)
	})
	if err != nil || f == nil {
		return wire.NewQueryReply(q, nil, cmp.Or(err, fmt.Errorf("%w: no function %q", api.ErrNotFound, name)))
	}
	found.Version = f.Current().Version
	found.UnixMs = time.Now().UnixMilli()
	if f.Rollout != nil {
		found.Rollout = &f.Rollout.Status
	}
	found.Zones = []api.ZoneVersion{}
	for i := range zones {
		z, place := &zones[i], places.Of(&zones[i].Digest)
		if !place.RunsFunctions() || !api.ZoneAllowed(f.Current().Sites, z.Name) {
			continue
		}
		v := api.ZoneVersion{
			Zone: z.Name, Place: cmp.Or(z.Place(), z.Name), Edge: z.JoinedSite != "" || !place.Trusted(), Online: !z.Stale,
			Wanted: found.Version,
		}
		if r := found.Rollout; r != nil && r.Covers(z.Name) {
			v.Wanted = r.Candidate
		}
		if z.Has(found.Revision) {
			v.Version = v.Wanted
		}
		found.Zones = append(found.Zones, v)
	}
	slices.SortFunc(found.Zones, func(a, b api.ZoneVersion) int { return cmp.Compare(a.Zone, b.Zone) })
	text, err := json.Marshal(found)
	return wire.NewQueryReply(q, text, err)
}
