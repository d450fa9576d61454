package globald

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/objectstore"
)

// decode reads a message. If it is invalid, decode logs the reason.
func decode[T any](d *Daemon, m *messaging.Msg) (*T, bool) {
	v := new(T)
	if err := wire.Decode(m.Data, v); err != nil {
		d.deps.Log.Warn("invalid message ignored", "subject", m.Subject, "err", err)
		return nil, false
	}
	return v, true
}

// onDigest handles a zone's load. A zone that is not in the catalogue is registered by its first digest.
func (d *Daemon) onDigest(m *messaging.Msg) {
	g, ok := decode[api.Digest](d, m)
	if !ok {
		return
	}
	if err := g.Validate(); err != nil {
		d.deps.Log.Warn("invalid digest ignored", "err", err)
		return
	}
	d.call(func() {
		if d.leads && !d.known[g.Zone] && !d.adding[g.Zone] && len(d.adding) < api.MaxZones {
			d.adding[g.Zone] = true
			zone := &catalog.Zone{Name: g.Zone, Tier: g.Tier, Region: g.Region}
			d.commit(catalog.Command{Kind: catalog.PutZone, Zone: zone},
				func() { delete(d.adding, g.Zone) }) // if this failed, the next digest tries again
		}
		d.step(&coordinator.Event{Kind: coordinator.DigestArrived, Digest: *g})
	})
}

// onUpdate handles a zone's offer of trees. Every replica keeps it, so that a new leader can merge it.
// Only the leader answers.
func (d *Daemon) onUpdate(m *messaging.Msg) {
	u, ok := decode[wire.ModelUpdate](d, m)
	if !ok || len(u.Trees) > wire.MaxTrees {
		return
	}
	reply := m.Reply
	d.call(func() {
		d.step(&coordinator.Event{Kind: coordinator.ModelOffered, Update: coordinator.ModelUpdate{
			Zone: u.Zone, Epoch: u.Epoch, Seq: u.Seq, Trees: u.Trees, Scorecard: u.Card, Averages: u.Averages,
		}})
		if d.leads && reply != "" {
			r := &wire.Reply{}
			if !d.known[u.Zone] { // its first digest is on its way, and the zone will offer again
				r.Code, r.Message = api.CodeUnavailable, "zone "+u.Zone+" is not registered yet"
			}
			d.send(reply, r)
		}
	})
}

// onControl commits a change that a scheduler asks for.
func (d *Daemon) onControl(m *messaging.Msg) {
	c, ok := decode[wire.Control](d, m)
	if !ok || m.Reply == "" {
		return
	}
	reply := m.Reply
	d.task(func() {
		var r wire.Reply
		cmd, err := catalog.DecodeCommand(c.Command)
		if err == nil {
			r, err = d.control(cmd)
		}
		if err != nil {
			r.Code, r.Message = api.CodeOf(err), err.Error()
		}
		d.send(reply, &r)
	})
}

// control commits a command, if its tenant may have what the command adds. If a function is the first one of its tenant,
// control first adds the tenant.
func (d *Daemon) control(cmd catalog.Command) (wire.Reply, error) {
	ctx, cancel := context.WithTimeout(d.ctx, requestTimeout)
	defer cancel()
	done, err := d.reserve(&cmd)
	if err != nil {
		return wire.Reply{}, err
	}
	defer done()
	if cmd.Kind == catalog.PutFunction && cmd.Function != nil {
		d.artifacts.Naming.RLock()
		defer d.artifacts.Naming.RUnlock()
		for _, digest := range cmd.Function.Artifacts() {
			_, err := d.deps.Artifacts.Stat(ctx, objectstore.ArtifactKey(cmd.Function.Tenant, digest))
			if errors.Is(err, api.ErrNotFound) { // the gateway saw it a moment ago
				return wire.Reply{}, fmt.Errorf("%w: artifact %s was deleted, since no function used it: deploy again",
					api.ErrUnavailable, digest)
			}
			if err != nil {
				return wire.Reply{}, err
			}
		}
		known := false
		if err := d.log.ReadStale(func(c *catalog.Catalog) {
			for _, t := range c.Tenants() {
				known = known || t.Name == cmd.Function.Tenant
			}
		}); err != nil {
			return wire.Reply{}, err
		}
		if !known {
			r, err := d.log.Apply(ctx, catalog.Command{Kind: catalog.PutTenant, Tenant: cmd.Function.Tenant})
			if err = firstErr(err, r.Err()); err != nil {
				return wire.Reply{}, err
			}
		}
		d.ensureSecret(ctx)
	}
	r, err := d.hold(ctx, cmd, d.log.Apply)
	if err != nil {
		return wire.Reply{}, err
	}
	return wire.Reply{Code: r.Code, Message: r.Message, Version: r.Version, Revision: r.Rev}, nil
}

func firstErr(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// onCatalog tells a zone which functions, policy settings and shares of its own changed since its revision.
// Announcements carry the rest.
func (d *Daemon) onCatalog(m *messaging.Msg) {
	p, ok := decode[wire.CatalogPull](d, m)
	if !ok || m.Reply == "" {
		return
	}
	reply := m.Reply
	d.task(func() {
		var ch wire.CatalogChanges
		err := d.log.ReadStale(func(c *catalog.Catalog) {
			entries, rev, more := c.Changes(p.Since, wire.MaxChanges)
			ch.Rev, ch.More, ch.Latest = rev, more, c.Revision()
			for _, e := range entries {
				if e.Kind == catalog.PolicyEntry {
					ch.Policy, ch.PolicyRev = e.Policy, e.Rev
				}
				if e.Kind == catalog.SharesEntry {
					others := func(s api.Share) bool { return s.From != p.Zone && s.To != p.Zone }
					ch.Shares, ch.SharesRev = slices.DeleteFunc(slices.Clone(e.Shares), others), e.Rev
				}
				if e.Kind != catalog.FunctionEntry {
					continue
				}
				newest := e.Function.ForReader(p.Reads)
				if newest == nil {
					ch.Deleted = append(ch.Deleted, e.Key)
					continue
				}
				ch.Functions = append(ch.Functions, *newest)
				if r := catalog.Readable(e.Function.Releases(), p.Reads); !r.Empty() {
					if ch.Published == nil {
						ch.Published = map[string]api.Published{}
					}
					ch.Published[e.Key] = r
				}
			}
		})
		if err != nil {
			ch.Code = api.CodeOf(err)
		}
		d.send(reply, &ch)
	})
}

// Status is the coordinator's view of all zones, for `rubato zones`.
type Status struct {
	Leader   string                   `json:"leader"`
	Zones    []coordinator.ZoneStatus `json:"zones"`
	Shares   []api.Share              `json:"shares"`
	Pool     PoolStatus               `json:"pool"`
	Merges   uint64                   `json:"merges"`
	Revision uint64                   `json:"revision"`
	// Replicas are all coordinators, and UnixMs is the leader's clock. Only a query of the kind "replicas" gets them.
	Replicas []Replica `json:"replicas,omitempty"`
	UnixMs   int64     `json:"unix_ms,omitempty"`
	// Tenants is what each tenant has in the catalogue. Only a query of the kind "tenants" gets it.
	Tenants map[string]catalog.Usage `json:"tenants,omitzero"`
}

// PoolStatus describes the shared model in use.
type PoolStatus struct {
	Version uint64         `json:"version"`
	Digest  string         `json:"digest"`
	Trees   map[string]int `json:"trees"` // by zone of origin
}

// versions answers with the versions of a function that the catalogue keeps, oldest first.
// There are none after its deletion.
func (d *Daemon) versions(q *wire.Query) *wire.QueryReply {
	b := []byte("[]")
	var jerr error
	err := d.log.ReadStale(func(c *catalog.Catalog) {
		tenant, name, _ := strings.Cut(q.Arg, "/")
		if f := c.Function(tenant, name); f != nil {
			b, jerr = json.Marshal(f.Versions)
		}
	})
	return wire.NewQueryReply(q, b, firstErr(err, jerr))
}

func (d *Daemon) onStatus(m *messaging.Msg) {
	if m.Reply == "" {
		return
	}
	var q wire.Query
	if len(m.Data) > 0 { // schedulers of the previous release send an empty message, and cannot read compressed answers
		if err := wire.Decode(m.Data, &q); err != nil {
			d.deps.Log.Warn("invalid message ignored", "subject", m.Subject, "err", err)
			return
		}
	}
	reply := m.Reply
	if q.Kind == "versions" {
		d.task(func() { d.send(reply, d.versions(&q)) })
		return
	}
	if q.Kind == "profile" && q.Profile != nil {
		d.call(func() { d.onProfile(reply, q.Profile) })
		return
	}
	d.call(func() {
		s := Status{Leader: d.cfg.Raft.ID, Zones: d.core.Status(time.Now()), Merges: d.merges}
		err := d.log.ReadStale(func(c *catalog.Catalog) {
			s.Shares, s.Revision = c.Shares(), c.Revision()
			s.Pool = poolStatus(c.Pool())
			if q.Kind == "tenants" {
				s.Tenants = c.Usages()
			}
		})
		var a wire.Announce
		if q.Kind == "replicas" && err == nil {
			a, err = d.announcement()
		}
		d.task(func() { // not on the loop: the other replicas and compressing take time
			if q.Kind == "replicas" && err == nil {
				s.Replicas, s.UnixMs = d.replicas(a), time.Now().UnixMilli()
			}
			b, jerr := json.Marshal(s)
			if err = firstErr(err, jerr); err != nil {
				d.deps.Log.Warn("cannot report the coordinator's status", "err", err)
			}
			d.send(reply, wire.NewQueryReply(&q, b, err))
		})
	})
}
