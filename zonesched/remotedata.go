package zonesched

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/internal/link"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// Inputs belong to the site where they were put. A call whose data lies elsewhere can go there, or its data can be
// copied here first. The copies stay for a while.

// copies remembers which inputs of other sites have a copy at a site, and until when. Its keys are hashes.
type copies map[uint64]time.Time

// maxCopies limits the copies that are remembered. Those that are forgotten are only looked up again.
const maxCopies = 8192

func (m copies) has(now time.Time, o *api.Object) bool { return now.Before(m[api.Hash(o.Key)]) }

func (m copies) add(until time.Time, inputs []api.Object) {
	if len(m) >= maxCopies {
		clear(m)
	}
	for i := range inputs {
		m[api.Hash(inputs[i].Key)] = until
	}
}

// lacking is the data of a call that is not at this site.
type lacking struct {
	objects int
	bytes   int64
	from    string // the site of the first object
}

func (l *lacking) add(place string, bytes int64) {
	l.objects, l.bytes, l.from = l.objects+1, l.bytes+bytes, cmp.Or(l.from, place)
}

// lacks returns what has to come before the call can run here.
func (pe *peers) lacks(now time.Time, inv *api.Invocation) (l lacking) {
	if inv.PayPlace != "" {
		l.add(inv.PayPlace, inv.PayBytes)
	}
	for i := range inv.Inputs {
		if o := &inv.Inputs[i]; o.Place() != "" && !pe.copies.has(now, o) {
			l.add(o.Place(), o.Bytes)
		}
	}
	return l
}

// inputSiteTTL is how long a zone requests a share to a site after a call with inputs there.
const inputSiteTTL = time.Hour

// noteInputSite remembers where the inputs of one of this zone's calls are. See api.Digest.InputSites.
func (pe *peers) noteInputSite(now time.Time, c *call) {
	if c.lacks.objects > 0 && c.inv.Forwarded == "" && !pe.cfg.place().IsHub() && len(pe.inputSites) < maxZones {
		pe.inputSites[c.lacks.from] = now
	}
}

// recentInputSites returns the most recent first.
func (pe *peers) recentInputSites(now time.Time) []string {
	sites := slices.Sorted(maps.Keys(pe.inputSites))
	sites = slices.DeleteFunc(sites, func(s string) bool { return now.Sub(pe.inputSites[s]) > inputSiteTTL })
	slices.SortStableFunc(sites, func(a, b string) int { return pe.inputSites[b].Compare(pe.inputSites[a]) })
	return sites[:min(len(sites), api.MaxDigestZones)]
}

// linkTo returns the link to a zone at another site, or nil if none has granted capacity.
func (pe *peers) linkTo(site string) *link.Link {
	for _, g := range pe.byName {
		if g.place.Name() == site {
			return &g.link
		}
	}
	return nil
}

// copyMs is the expected time to copy what the call lacks to this site.
func (pe *peers) copyMs(now time.Time, c *call) float64 {
	if c.lacks.objects == 0 {
		return 0
	}
	if l := pe.linkTo(c.lacks.from); l != nil {
		return l.CopyMs(now, c.lacks.bytes)
	}
	unknown := link.New(pe.cfg.ForwardRTT)
	return unknown.CopyMs(now, c.lacks.bytes)
}

// copyInputs copies the data of a call here.
func (z *Zone) copyInputs(now time.Time, c *call, out []Action) []Action {
	for i := range c.inv.Inputs {
		if o := &c.inv.Inputs[i]; o.Place() != "" && o.Bytes > api.MaxCopyBytes {
			return z.fail(now, c, api.CodeTooLarge, fmt.Sprintf("input %s has %d bytes and is at another site: "+
				"want at most %d; put it here, or call the function there", o.Key, o.Bytes, api.MaxCopyBytes), out)
		}
	}
	z.queue.leave(now, c, callCopying)
	c.copied = record.Copied{
		At: now, From: c.lacks.from, MB: float64(c.lacks.bytes) / 1e6, ExpectedMs: z.peers.copyMs(now, c),
	}
	if l := z.peers.linkTo(c.lacks.from); l != nil {
		c.copying = l.Copy(now, c.lacks.bytes)
	}
	if c.hard.IsZero() {
		c.gen++ // an earlier ActWake no longer counts
	} else {
		out = append(out, c.wakeAt(c.hard))
	}
	return append(out, Action{Kind: ActCopy, ID: c.inv.ID, Call: c.inv})
}

// inputsCopied continues a call whose data was copied here.
func (z *Zone) inputsCopied(now time.Time, ev *Event, out []Action) []Action {
	c := z.calls[ev.ID]
	if c == nil || c.state != callCopying {
		return out
	}
	c.copied.TookMs, c.since = ms(now.Sub(c.copied.At)), now
	if ev.Err != nil {
		return z.respond(now, c, &wire.Response{
			ID: ev.ID, Code: api.CodeOf(ev.Err), Message: ev.Err.Error(), Rejected: c.losses == 0 && !c.resumed,
		}, out)
	}
	if l := z.peers.linkTo(c.lacks.from); l != nil && c.copying != nil {
		l.Copied(now, c.copying)
	}
	out, ok := z.renew(now, c, "data was copied for the call", out)
	if !ok {
		return out
	}
	c.lacks = lacking{}
	if !c.soft.IsZero() { // the zone that has forwarded the call left this time for its data
		c.soft = c.soft.Add(duration(min(c.copied.TookMs, c.inv.AwayMs)))
	}
	z.peers.copies.add(now.Add(z.cfg.CopiesFor), c.inv.Inputs)
	z.queue.join(now, c)
	return z.decide(now, c, out)
}

// forgetCopies lets the call's data come again, since a copy is not there any more: a full store deletes the oldest
// ones. It returns false if all data belongs to this site.
func (pe *peers) forgetCopies(now time.Time, c *call) bool {
	for i := range c.inv.Inputs {
		delete(pe.copies, api.Hash(c.inv.Inputs[i].Key))
	}
	c.lacks = pe.lacks(now, c.inv)
	return c.lacks.objects > 0
}
