package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A function has an outage in a zone if all its last calls there have failed or hung, and its usual share of failures
// does not explain that. The coordinator compares zones (coordinator/outages.go). No decision depends on this.

// An outage takes outageCalls failures in a row, and is reported outageDelay after the first. Other zones stop
// forwarding after about that many, so there may be no more. The zone's own callers must fail for all of that time,
// since a short burst may be one client that retries a bad request.
const outageCalls, outageDelay = 4, 10 * time.Second

// outageState belongs to one version.
type outageState struct {
	inRow         int     // failures since the last success
	calls, errors float64 // decaying counts, up to the last success
	routes        uint64  // has the bit of each route that has succeeded; routes may share one
	lastKey       uint64  // the failureKey of the last failure
	forwarded     bool    // a call of another zone is among the failures

	beganAt, failedAt, succeededAt, recoveredAt time.Time
}

func (o *outageState) isEvident() bool {
	return o.inRow >= outageCalls && float64(o.inRow)*failureEvidence(o.errors/max(o.calls, 1)) >= ejectEvidence
}

func (o *outageState) duration(now time.Time) time.Duration {
	if o.forwarded {
		return now.Sub(o.beganAt)
	}
	return o.failedAt.Sub(o.beganAt)
}

// noteOutcome takes the response to a call that has run here in its function's current version.
func (fl *fleet) noteOutcome(now time.Time, c *call, a *wire.Response) {
	f, o, route := c.fn, &c.fn.sick.outage, uint64(1)
	if c.inv.Sketch != nil {
		route <<= c.inv.Sketch.Route % 64
	}
	if !failed(a.Code, a.HTTPStatus()) {
		if o.isEvident() {
			o.recoveredAt = now
			o.inRow = 1 // or this outage would explain the next one
		}
		o.calls += float64(o.inRow+1) - usualWeight*o.calls
		o.errors += float64(o.inRow) - usualWeight*o.errors
		o.inRow = 0
		o.routes |= route
		o.succeededAt = now
		return
	}
	ran, key := now.Sub(c.run.at), c.failureKey()
	isOverdue := o.routes != 0 && ms(ran) > hangFactor*f.slowestMs.value() // otherwise it may be a long poll
	hung := c.hung(now, a) && (isOverdue || ran >= f.spec.Timeout)
	isError := a.Code == api.CodeFunction || a.Code == api.CodeOK && !a.ShedsLoad()
	repeats := c.inv.Retry && !c.inv.Stalled || key != 0 && key == o.lastKey
	onlyOthersWork := o.routes != 0 && o.routes&route == 0
	isOutdated := c.run.at.Before(f.sick.lastSuccess.dispatchedAt)
	if !hung && !isError || repeats || onlyOthersWork || isOutdated {
		return
	}
	if o.inRow == 0 {
		o.beganAt = now
		o.forwarded = false
	}
	o.forwarded = o.forwarded || c.inv.Forwarded != ""
	o.inRow++
	o.failedAt = now
	o.lastKey = key
	if o.isEvident() {
		fl.outages[f.id] = true
	}
}

// Outages returns api.Digest.Outages, and forgets those that are over.
func (in *Inspector) Outages(now time.Time) (all []api.Outage) {
	for _, id := range sortedKeys(in.fleet.outages) {
		switch f := in.fleet.fns[id]; {
		case f == nil, !f.sick.outage.isEvident(), now.Sub(f.sick.outage.failedAt) >= failingFor:
			delete(in.fleet.outages, id)
		case f.sick.outage.duration(now) < outageDelay:
		case f.sick.successes > 0:
			all = slices.Insert(all, 0, api.Outage{Function: id, Worked: true})
		default:
			all = append(all, api.Outage{Function: id})
		}
	}
	return all[:min(len(all), api.MaxOutages)]
}

// Works reports whether a function has succeeded here lately, and after since. It is false for a while after an outage
// here: other zones may have shared that, and have had no call since.
func (in *Inspector) Works(now time.Time, id string, since time.Time) bool {
	f := in.fleet.fns[id]
	if f == nil {
		return false
	}
	o := &f.sick.outage
	hasSucceeded := o.succeededAt.After(since) && now.Sub(o.succeededAt) < failingFor
	return hasSucceeded && !o.isEvident() && now.Sub(o.recoveredAt) >= failingFor
}
