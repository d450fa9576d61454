package natsbus

import (
	"math/rand/v2"
	"testing"
	"time"
)

// uplink models a connection in steps of a millisecond. The server sends nothing but its replies to pings.
type uplink struct {
	rng                    *rand.Rand
	timeoutMs, rttMs       int
	bytesPerMs, sendBuffer uint64
	maxResult              uint64 // bytes; there is a result every 5 s on average
	hung                   bool   // the server's kernel acknowledges, but the server does not reply
	cut                    bool   // nothing is acknowledged

	published, acked uint64
	sent             []uint64 // in all, for each step so far
	pings            []uint64 // offsets of those without a reply
	stalledUntil     int
	received         bool
	detector         detector
}

func newUplink(seed uint64) *uplink {
	rng := rand.New(rand.NewPCG(seed, 0))
	timeoutMs := 750 << rng.IntN(2) // of schedulers, and of nodes
	rttMs := 1 + rng.IntN(timeoutMs/silenceChecks-10)
	bytesPerMs := uint64(32) << rng.IntN(10)
	minBuffer := 2 * bytesPerMs * uint64(rttMs) // Linux grows it to twice the congestion window
	return &uplink{
		rng: rng, timeoutMs: timeoutMs, rttMs: rttMs, sent: make([]uint64, rttMs),
		bytesPerMs: bytesPerMs, sendBuffer: max(minBuffer, 32<<10<<rng.IntN(8)), maxResult: 1 << rng.IntN(21),
	}
}

// run returns true as soon as the server counts as silent.
func (l *uplink) run(ms int) (silent bool) {
	for ; ms > 0 && !silent; ms-- {
		now := len(l.sent)
		l.publish(now)
		q := l.transmit(now)
		if now%(l.timeoutMs/silenceChecks) == 0 {
			silent = l.detector.check(l.received, q)
			l.received = false
		}
	}
	return silent
}

func (l *uplink) publish(now int) {
	if l.rng.IntN(5000) == 0 {
		l.published += l.rng.Uint64N(l.maxResult)
	}
	if l.rng.IntN(50) == 0 { // the rejection of a bad request
		l.published += 30
	}
	if now%(l.timeoutMs/3) == 0 {
		l.published += uint64(len("PING\r\n"))
		l.pings = append(l.pings, l.published)
	}
}

func (l *uplink) transmit(now int) sendQueue {
	if !l.cut {
		l.acked = l.sent[now-l.rttMs]
	}
	written := min(l.published, l.acked+l.sendBuffer)
	sent := min(written, l.sent[now-1]+l.bytesPerMs)
	l.sent = append(l.sent, sent)
	if now%3000 == 0 { // cold starts take the server's CPU
		l.stalledUntil = now + l.rng.IntN(l.timeoutMs/3)
	}
	replies := !l.hung && now >= l.stalledUntil
	for replies && len(l.pings) > 0 && l.pings[0] <= l.acked {
		l.pings = l.pings[1:]
		l.received = true
	}
	return sendQueue{acked: l.acked, queued: written - l.acked, unsent: written - sent}
}

const detectorSeeds = 300

func TestHealthyServerRaisesNoFalseAlarm(t *testing.T) {
	for seed := range uint64(detectorSeeds) {
		l := newUplink(seed)
		silent := l.run(int(time.Minute.Milliseconds()))
		if silent {
			t.Errorf("seed %d: silent after %d ms, at %d kB/s and %d ms", seed, len(l.sent), l.bytesPerMs, l.rttMs)
		}
	}
}

// The model's backlogs show both signs at once. Each is enough.
func TestEitherSignOfABacklogCounts(t *testing.T) {
	for name, q := range map[string]sendQueue{
		"it waits in a router":                   {queued: 100_000},
		"the writer refills a small send buffer": {queued: 10_000, unsent: 5_000},
	} {
		var d detector
		for range 2 * silenceChecks {
			q.acked += 20_000
			silent := d.check(false, q)
			if silent {
				t.Fatalf("%s: the server counts as silent", name)
			}
		}
	}
}

func TestFailedServerIsFoundWithinTheTimeout(t *testing.T) {
	for name, fail := range map[string]func(*uplink){
		"cut during an upload": func(l *uplink) {
			l.published += 1 << 20
			l.run(l.rng.IntN(3000))
			l.hung, l.cut = true, true
		},
		"hung, with small messages in flight": func(l *uplink) {
			l.maxResult, l.bytesPerMs = 100, 1000
			l.run(l.rng.IntN(3000))
			l.hung = true
		},
	} {
		for seed := range uint64(detectorSeeds) {
			l := newUplink(seed)
			fail(l)
			silent := l.run(l.timeoutMs)
			if !silent {
				t.Errorf("%s, seed %d: not silent", name, seed)
			}
		}
	}
}
