package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Link connects two zones.
type Link struct {
	A, B int
	// Latency is the one-way time of a message.
	Latency time.Duration
	// Mbps is the bandwidth from A to B; 0 means no limit. DownMbps is that from B to A; 0 means Mbps. All messages
	// between the two zones queue for it.
	Mbps, DownMbps float64
	// Changes replace the bandwidths from their times on, in order of time.
	Changes []LinkChange
}

// LinkChange is the state of a link from a time on.
type LinkChange struct {
	At             time.Duration
	Mbps, DownMbps float64 // as in Link
	Cut            bool    // all messages are lost
}

func (l *Link) validate() error {
	at := time.Duration(-1)
	for _, c := range l.states() {
		if c.At < at || !(c.Mbps >= 0 && c.Mbps <= 1e6 && c.DownMbps >= 0 && c.DownMbps <= 1e6) {
			return invalid("%+v: want 0-1e6 Mbit/s, and changes in order of time", c)
		}
		at = c.At
	}
	return nil
}

func (l *Link) states() []LinkChange {
	return append([]LinkChange{{Mbps: l.Mbps, DownMbps: l.DownMbps}}, l.Changes...)
}

// path is one direction of a link. Only Mbps of its states counts.
type path struct {
	latency int64
	states  []LinkChange
}

func (l *Link) paths() (up, down path) {
	up, down = path{int64(l.Latency), l.states()}, path{int64(l.Latency), l.states()}
	for i, s := range down.states {
		down.states[i].Mbps = cmp.Or(s.DownMbps, s.Mbps)
	}
	return up, down
}

// sentBy returns when bytes that begin at a time are sent completely. ok is false if the link is cut before.
func (p *path) sentBy(at, bytes int64) (_ int64, ok bool) {
	bits := float64(8 * bytes)
	for i, s := range p.states {
		last := i == len(p.states)-1
		switch {
		case !last && int64(p.states[i+1].At) <= at:
			continue
		case s.Cut || s.Mbps == 0:
			return at, !s.Cut
		}
		end := at + ns(bits/(s.Mbps*1e3))
		if last || end <= int64(p.states[i+1].At) {
			return end, true
		}
		next := int64(p.states[i+1].At)
		bits, at = bits-ms(next-at)*s.Mbps*1e3, next
	}
	return at, true
}

const (
	// linkTimeout is how long a cut goes unnoticed. A message that would queue for as long is lost too, since NATS closes
	// a connection whose pings wait.
	linkTimeout = int64(5 * time.Second)
	// Sizes on a link, besides bodies.
	callBytes, controlBytes = 600, 100
	// storeRounds is the number of round trips to read a stored body, besides the time of its chunks.
	storeRounds = 3
)

// linkQueue is the queue of one zone's messages to another. Only the sender has it, so zones share no data in a window.
type linkQueue struct {
	freeAt      int64
	copiedUntil map[string]int64 // by input: how long the other site keeps its copy
	copies      []*bulkCopy      // take turns, a chunk at a time; the first one has the turn
}

// bulkCopy is a body or inputs that cross a link in chunks. done is called when the last one is sent, or one is lost.
type bulkCopy struct {
	left int64
	done func(ok bool)
}

// enqueue queues bytes for another zone, and returns when they have left. ok is false if they are lost.
func (net *network) enqueue(to int32, bytes int64) (leftAt int64, ok bool) {
	u, now := &net.queues[to], net.loop.now
	if u.freeAt > now+linkTimeout {
		return 0, false
	}
	if leftAt, ok = net.w.path(net.zone, to).sentBy(max(now, u.freeAt), bytes); ok {
		u.freeAt = leftAt
	}
	if ok && now >= int64(net.w.cfg.Warmup) {
		net.linkBytes += bytes
		net.linkMessages++
	}
	return leftAt, ok
}

// LinkBytes returns what zones have sent each other after the warm-up: calls, responses, inputs, grants and pings.
func (w *World) LinkBytes() (bytes int64) {
	for _, s := range w.shards {
		bytes += s.net.linkBytes
	}
	return bytes
}

// send sends a message over the link to another zone. It returns false if the message is lost.
func (net *network) send(to int32, bytes int64, k kind, body any) bool {
	leftAt, ok := net.enqueue(to, bytes)
	if ok {
		net.postAt(leftAt, to, k, body)
	}
	return ok
}

// copyBulk moves bytes to another zone in chunks, after some round trips.
func (net *network) copyBulk(to int32, bytes, rounds int64, done func(ok bool)) {
	if bytes == 0 {
		done(true)
		return
	}
	net.loop.call(net.loop.now+rounds*2*net.w.path(net.zone, to).latency, func() {
		u := &net.queues[to]
		if u.copies = append(u.copies, &bulkCopy{bytes, done}); len(u.copies) == 1 {
			net.nextChunk(to)
		}
	})
}

func (net *network) nextChunk(to int32) {
	u := &net.queues[to]
	c := u.copies[0]
	chunk := min(c.left, api.InlineBytes)
	leftAt, ok := net.enqueue(to, chunk)
	net.loop.call(leftAt, func() {
		if u.copies, c.left = u.copies[1:], c.left-chunk; ok && c.left > 0 {
			u.copies = append(u.copies, c)
		} else {
			c.done(ok)
		}
		if len(u.copies) > 0 {
			net.nextChunk(to)
		}
	})
}

// splitBody returns the parts of a body that are in its message and in a store, and the round trips for the latter.
func splitBody(bytes int64) (inline, stored, rounds int64) {
	if bytes > api.InlineBytes {
		return 0, bytes, storeRounds
	}
	return bytes, 0, 0
}

// forward is a call that is sent to another zone.
type forward struct {
	inv    *api.Invocation
	home   int32
	grant  uint64
	epoch  api.Epoch
	copyMs float64 // for its stored payload and its inputs, after its message
}

// sendCall forwards a call. The other zone gets it when its data is there too, but sends the receipt before.
func (net *network) sendCall(to int32, f *forward) {
	lost := func() {
		net.loop.at(net.loop.now+linkTimeout,
			event{kind: evForwarded, ref: net.loop.payloads.put(linkFailure(f.inv.ID, f.inv.Retryable()))})
	}
	inline, stored, rounds := splitBody(f.inv.PayBytes)
	leftAt, ok := net.enqueue(to, callBytes+inline)
	if !ok {
		lost()
		return
	}
	net.postAt(leftAt, to, evPing, &wire.Ping{From: net.loop.zone, ID: f.inv.ID})
	u := &net.queues[to]
	for _, o := range f.inv.Inputs {
		if o.Place() == "" || u.copiedUntil[o.Key] <= net.loop.now {
			stored += o.Bytes
		}
	}
	net.copyBulk(to, stored, rounds, func(ok bool) {
		if f.copyMs = ms(max(net.loop.now-leftAt, 0)); ok {
			u.noteCopies(f.inv.Inputs, net.loop.now+int64(net.w.cfg.Zones[to].Core.CopiesFor))
			net.postAt(max(leftAt, net.loop.now), to, evForward, f)
		} else {
			lost()
		}
	})
}

func (u *linkQueue) noteCopies(inputs []api.Object, until int64) {
	for _, o := range inputs {
		if u.copiedUntil == nil {
			u.copiedUntil = map[string]int64{}
		}
		u.copiedUntil[o.Key] = until
	}
}

// otherRegions returns the regions besides that of a zone, the nearest first.
func (w *World) otherRegions(zone int32) (names []string) {
	latency := map[string]int64{}
	for i := range w.cfg.Zones {
		other := &w.cfg.Zones[i].Core
		if other.SiteRole == api.SiteRegion && other.Site != w.cfg.Zones[zone].Core.Site && latency[other.Site] == 0 {
			latency[other.Site] = w.path(zone, int32(i)).latency
			names = append(names, other.Site)
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(latency[a], latency[b]) })
	return names
}

// sendResponse returns the response to a forwarded call.
func (net *network) sendResponse(to int32, a *wire.Response) {
	inline, stored, rounds := splitBody(a.ResultBytes)
	net.copyBulk(to, stored, rounds, func(ok bool) {
		if !ok || !net.send(to, callBytes+inline+a.Proofs.Bytes(), evForwarded, a) {
			net.postAt(net.loop.now+linkTimeout, to, evForwarded, linkFailure(a.ID, false))
		}
	})
}

// linkFailure is what a zone learns of a call that was on a link when it failed.
func linkFailure(id string, mayRunAgain bool) *wire.Response {
	return &wire.Response{ID: id, Code: api.CodeUnavailable, Message: "the link is down", Rejected: mayRunAgain}
}
