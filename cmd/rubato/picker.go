package main

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/zonesched"
)

// picker chooses the calls that "rubato tail" prints.
type picker struct {
	tenant   string // of a function without one; empty: any
	function string // NAME or TENANT/NAME; empty: all
	slow     bool   // only slow ones
	running  []later
}

// later is a call that had not ended when the zone was asked about it.
type later struct {
	id    string
	ask   time.Time // when it is asked again
	pause time.Duration
}

const (
	// A call is slow if it took more than slowTimes as long as predicted, and slowMs longer than that.
	slowTimes, slowMs = 2., 10.
	// maxRunning is how many running calls a picker remembers. Others are left out.
	maxRunning = 1000
	// asksAtOnce limits the requests about running calls between two pages of decisions.
	asksAtOnce = 20
)

// from returns the decisions that are chosen. Whether a running call is slow is known later: ended returns it then.
func (p *picker) from(page []zonesched.Decision) (out []zonesched.Decision) {
	for i := range page {
		switch d := &page[i]; {
		case !p.wants(d.Function):
		case !p.slow || isSlow(d):
			out = append(out, *d)
		case !d.Ended && len(p.running) < maxRunning:
			p.running = append(p.running, later{id: d.ID, ask: time.Now().Add(tailInterval), pause: tailInterval})
		}
	}
	return out
}

// wants reports whether calls of "tenant/name" are chosen.
func (p *picker) wants(id string) bool {
	tenant, name, _ := strings.Cut(id, "/")
	return p.function == "" || p.function == id || p.function == name && (p.tenant == "" || p.tenant == tenant)
}

// ended returns the slow ones of the calls that have ended since from saw them.
func (p *picker) ended(ctx context.Context, c *client.Client, zone string) (out []zonesched.Decision) {
	now, asked, left := time.Now(), 0, p.running[:0]
	for _, l := range p.running {
		if l.ask.After(now) || asked >= asksAtOnce {
			left = append(left, l)
			continue
		}
		asked++
		var d zonesched.Decision
		err := c.Look(ctx, view("invocations/"+url.PathEscape(l.id)+"/explain", zone), &d)
		switch {
		case errors.Is(err, api.ErrNotFound): // newer calls have overwritten it
		case err != nil || !d.Ended:
			l.pause *= 2
			l.ask = now.Add(l.pause)
			left = append(left, l)
		case isSlow(&d):
			out = append(out, d)
		}
	}
	p.running = left
	return out
}

// isSlow compares the time of a call that has ended, from its decision on, with the prediction. A call that waited for
// any slot has its prediction since it got one.
func isSlow(d *zonesched.Decision) bool {
	k, at := &d.Freed.Slot, d.Freed.At
	if d.Best >= 0 && d.Best < len(d.Candidates) {
		k, at = &d.Candidates[d.Best], d.At
	}
	if !d.Ended || k.Node == "" || k.Estimate == api.SourceNone.String() {
		return false
	}
	tookMs := d.TotalMs - float64(at.Sub(d.Arrived))/float64(time.Millisecond)
	return tookMs > slowTimes*k.ExpectedMs+slowMs
}
