package zoned

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/messaging"
)

// A scheduler that starts loads the catalogue from another scheduler of its zone, or completes its own copy from there.
// So it can serve, and lead, while the coordinator is away. Nodes may not use this subject (deploy/config/nats.conf):
// functions can have secrets in their environment, and a node only gets the functions that it runs.

const (
	// lendAfter is how long a standby waits before it answers. The first answer counts, and it should be the
	// leader's.
	lendAfter = 20 * time.Millisecond
	// borrowWithin limits the wait for a page.
	borrowWithin = time.Second
	// maxLent limits the bytes of a page, unless it holds a single function.
	maxLent = wire.MaxMessageBytes / 2
)

// lendKind is the kind of the query, and the last part of the subject.
const lendKind = "catalog"

// lend answers schedulers that have no catalogue. It starts when this scheduler has one.
func (c *catalogCopy) lend() {
	select {
	case <-c.there:
	case <-c.d.ctx.Done():
		return
	}
	subs, err := c.d.open([]route{{wire.SubjectLeader(c.d.cfg.Zone, lendKind), c.onBorrow}})
	if err != nil {
		c.d.deps.Log.Error("cannot serve the catalogue to other schedulers", "zone", c.d.cfg.Zone, "err", err)
		return
	}
	defer stopAll(subs, c.d.deps.Log)
	<-c.d.ctx.Done()
}

func (c *catalogCopy) onBorrow(m *messaging.Msg) {
	q, ok := decode[wire.Query](c.d, m)
	if !ok || m.Reply == "" || q.Kind != lendKind {
		return
	}
	reply := m.Reply
	c.d.task(func() {
		if c.d.role.Load().Mine || pause(c.d.ctx, lendAfter) {
			c.d.send(reply, c.page(q.Arg, q.Reads))
		}
	})
}

// page returns the functions whose ids come after the given one, in order, and the policy settings. It leaves out
// functions that the other scheduler does not read.
func (c *catalogCopy) page(after string, reads int) *wire.CatalogChanges {
	var ids []string
	c.d.known.Range(func(id, f any) bool {
		if id := id.(string); id > after && catalog.RunsFrom(f.(*api.Function)) <= max(reads, 1) {
			ids = append(ids, id)
		}
		return true
	})
	slices.Sort(ids)
	ch := &wire.CatalogChanges{
		More: len(ids) > wire.MaxChanges, Policy: *c.policy.Load(), Published: map[string]api.Published{},
	}
	for _, id := range ids[:min(len(ids), wire.MaxChanges)] {
		if f, ok := c.d.Function(id); ok {
			ch.Functions = append(ch.Functions, f)
			if p := catalog.Readable(c.d.Published(id), reads); !p.Empty() {
				ch.Published[id] = p
			}
		}
	}
	for len(ch.Functions) > 1 {
		if b, err := wire.Encode(ch); err == nil && len(b) <= maxLent {
			break
		}
		half := len(ch.Functions) / 2
		for i := range ch.Functions[half:] {
			delete(ch.Published, ch.Functions[half+i].ID())
		}
		ch.Functions, ch.More = ch.Functions[:half], true
	}
	return ch
}

// borrow loads the catalogue from another scheduler of the zone, and reports whether one answered. None does in a new
// cluster, or if the others run the first release. If there is a copy already, borrow only adds missing functions and
// newer versions, since the other one's copy may be the older.
func (c *catalogCopy) borrow() bool {
	f := catalogFile{Published: map[string]api.Published{}}
	for after, more := "", true; more; {
		ch, err := c.ask(after)
		if err != nil {
			if !errors.Is(err, messaging.ErrNoResponders) && c.d.ctx.Err() == nil {
				c.d.deps.Log.Warn("cannot load the catalogue from another scheduler", "zone", c.d.cfg.Zone, "err", err)
			}
			return false
		}
		f.Functions, f.Policy = append(f.Functions, ch.Functions...), ch.Policy
		maps.Copy(f.Published, ch.Published)
		if more = ch.More && len(ch.Functions) > 0; more {
			after = ch.Functions[len(ch.Functions)-1].ID()
		}
	}
	if c.copied {
		f.Policy = *c.policy.Load()
		f.Functions = slices.DeleteFunc(f.Functions, func(other api.Function) bool {
			own, ok := c.d.Function(other.ID())
			return ok && own.Version >= other.Version
		})
	}
	c.begin(f)
	c.stale()
	c.d.deps.Log.Info("catalogue loaded from another scheduler", "zone", c.d.cfg.Zone, "functions", len(f.Functions))
	return true
}

func (c *catalogCopy) ask(after string) (*wire.CatalogChanges, error) {
	ctx, cancel := context.WithTimeout(c.d.ctx, borrowWithin)
	defer cancel()
	ch := &wire.CatalogChanges{}
	if err := c.d.request(ctx, wire.SubjectLeader(c.d.cfg.Zone, lendKind),
		&wire.Query{Kind: lendKind, Arg: after, Reads: catalog.LogVersion}, ch); err != nil {
		return nil, err
	}
	return ch, ch.Code.Err("catalogue")
}

// Catalogued returns an error while this scheduler has no catalogue. Until then, Function and Functions find nothing,
// even if the function exists.
func (d *Daemon) Catalogued() error {
	if d.catalog.has() {
		return nil
	}
	advice := ""
	if site := d.cfg.Sched.Site; site != "" {
		advice = fmt.Sprintf("; site %s needs its link to the hub when it starts for the first time", site)
	}
	return fmt.Errorf("%w: this scheduler has no catalogue of functions yet: neither the coordinator nor another "+
		"scheduler of zone %s has answered%s", api.ErrUnavailable, d.cfg.Zone, advice)
}
