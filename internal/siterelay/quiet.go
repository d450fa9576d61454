package siterelay

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// An idle link carries digests, grants and announcements several times a second, and nearly all say what the previous
// one said. On a metered link, the relays leave those out:
//
//  1. The site's relay asks for that with Frame.Metered, and the hub's relay confirms it with its list of peers.
//  2. The sending relay passes one such report in quietInterval, and a changed one after changeInterval.
//  3. The receiving relay repeats the last digest and the last grants for its daemons, marked as Repeated. It does so
//     only while the link is up, which the pings of NATS prove each second. So an outage shows as soon as on any link.
//  4. While calls cross the link, all grants pass, since calls use them up.

const (
	quietInterval  = time.Minute
	changeInterval = 5 * time.Second
	// busyFor is how long all grants pass after a call's message.
	busyFor = 5 * time.Second
	// repeatFor is the age at which a report is no longer repeated, since its sender has stopped.
	repeatFor = quietInterval + 15*time.Second
	// By default, a grant is valid for 1 s, and a digest for 5 s.
	repeatGrant, repeatDigest = 400 * time.Millisecond, time.Second
)

// report is a message that its sender repeats all the time.
type report struct {
	// key identifies the series, and gist is what receivers should learn soon if it changes.
	key, gist string
	subject   string
	isGrant   bool
	// repeated is the message that stands for those that are left out, at this interval. It is nil if none does.
	repeated       any
	interval       time.Duration
	at, repeatedAt time.Time
}

// parseReport returns nil for any other message.
func parseReport(now time.Time, subject string, data []byte) *report {
	r := &report{key: subject, subject: subject, at: now, repeatedAt: now}
	var d api.Digest
	var g wire.Grant
	switch {
	case subject == wire.SubjectAnnounce: // its revision changes with each merge of models
	case subject == wire.SubjectDigest && wire.Decode(data, &d) == nil:
		d.Repeated = true
		r.key = d.Zone
		r.gist = fmt.Sprint(d.Epoch, d.Slots, d.Drained, len(d.Pins), len(d.Regions), d.Copying, len(d.Outages))
		if h := d.Health; h != nil {
			r.gist += fmt.Sprint(" ", h.Problems, h.Revision)
		}
		r.repeated = &d
		r.interval = repeatDigest
	case subject == wire.SubjectGrants(receiverOf(subject)) && wire.Decode(data, &g) == nil:
		g.Repeated = true
		r.key += " " + g.From
		r.gist = fmt.Sprint(g.Epoch, g.InputsOnly, g.Slots > 0)
		r.isGrant = true
		r.repeated = &g
		r.interval = repeatGrant
	default:
		return nil
	}
	return r
}

// receiverOf returns the zone in a subject for messages between zones.
func receiverOf(subject string) string {
	zone, _, _ := strings.Cut(strings.TrimPrefix(subject, "rb.x."), ".")
	return zone
}

func isCall(subject string) bool {
	zone := receiverOf(subject)
	return subject == wire.SubjectForward(zone) || subject == wire.SubjectForwardHTTP(zone)
}

// quiet is one end of a metered link. The zero value is ready, and safe for concurrent use. Package confine has checked
// the zones in the keys, which bounds the maps.
type quiet struct {
	mu             sync.Mutex
	sent, received map[string]*report
	callAt         time.Time
}

// passes reports whether a message of this side should cross the link.
func (q *quiet) passes(now time.Time, subject string, data []byte) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	r := q.observeLocked(now, subject, data)
	if r == nil {
		return true
	}
	if last := q.sent[r.key]; last != nil {
		due := now.Sub(last.at) >= quietInterval
		changed := r.gist != last.gist && now.Sub(last.at) >= changeInterval
		inUse := r.isGrant && now.Sub(q.callAt) < busyFor
		if !due && !changed && !inUse {
			return false
		}
	}
	q.sent[r.key] = r
	return true
}

// receive notes a message of the other side.
func (q *quiet) receive(now time.Time, subject string, data []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if r := q.observeLocked(now, subject, data); r != nil && r.repeated != nil {
		q.received[r.key] = r
	}
}

func (q *quiet) observeLocked(now time.Time, subject string, data []byte) *report {
	if q.sent == nil {
		q.sent = map[string]*report{}
		q.received = map[string]*report{}
	}
	if isCall(subject) {
		q.callAt = now
	}
	return parseReport(now, subject, data)
}

// repeat publishes the reports of the other side that are due.
func (q *quiet) repeat(now time.Time, publish func(subject string, message any)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.received, func(_ string, r *report) bool { return now.Sub(r.at) > repeatFor })
	for _, r := range q.received { // the series are independent, so their order does not matter
		if now.Sub(r.repeatedAt) >= r.interval {
			r.repeatedAt = now
			publish(r.subject, r.repeated)
		}
	}
}
