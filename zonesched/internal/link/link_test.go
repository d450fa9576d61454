package link

import (
	"fmt"
	"math"
	"testing"
	"time"
)

// path is a Link, and the truth behind it: a round trip of 40 ms, and a clock there that is an hour ahead.
type path struct {
	Link
	now      time.Time
	up, down float64 // Mbit/s
	calls    int
}

func newPath(up, down float64) *path {
	p := &path{Link: New(10 * time.Millisecond), now: time.Unix(1e9, 0), up: up, down: down}
	p.ping(0)
	return p
}

func (p *path) pass(ms float64) { p.now = minus(p.now, -ms) }

// receipt lets a message travel for upMs, and its receipt queue for downMs.
func (p *path) receipt(id string, upMs, downMs float64) {
	p.pass(20 + upMs)
	clock := p.now.Add(time.Hour).UnixMicro()
	p.pass(20 + downMs)
	p.Receipt(p.now, id, clock)
}

func (p *path) ping(upMs float64) {
	p.pass(ms(idlePingInterval))
	id, _ := p.Ping(p.now)
	p.receipt(id, upMs, 0)
}

func (p *path) send(t Traffic) *Transfer {
	p.calls++
	return p.Send(p.now, fmt.Sprint(p.calls), t)
}

// call plays one call that runs for 50 ms, and returns its time on the link.
func (p *path) call(t Traffic) float64 {
	began, x := p.now, p.send(t)
	p.receipt(x.id, mb(t.Up.Inline)*8000/p.up, 0)
	fetchMs := mb(t.Up.Bulk)*8000/p.up + roundsMs(t.Up, 40)
	p.pass(fetchMs + 50 + t.Down.MB()*8000/p.down + roundsMs(t.Down, 40))
	p.Completed(p.now, x, Outcome{ThereMs: fetchMs + 50, FetchMs: fetchMs, Response: t.Down})
	tookMs := ms(p.now.Sub(began)) - 50
	p.pass(1000)
	return tookMs
}

var (
	small    = Traffic{Up: Load{Inline: 600}, Down: Load{Inline: 600}}
	image    = Traffic{Up: Load{Inline: 100_000}}
	upload   = Traffic{Up: Load{Inline: 600, Bulk: 800_000, Pulled: true}}
	page     = Traffic{Down: Load{Inline: 200_000}}
	download = Traffic{Down: Load{Inline: 600, Bulk: 800_000, Pulled: true}}
)

func near(got, want float64) bool { return math.Abs(got-want) <= 0.02*want+0.5 }

func TestOneCallMeasuresItsDirection(t *testing.T) {
	for _, first := range [][2]Traffic{{image, page}, {upload, download}} {
		p := newPath(2, 20)
		p.call(first[0])
		if up, down := p.Mbps(p.now); !near(up, 2) || down != 0 {
			t.Errorf("after %+v: %v Mbit/s up, %v down; want 2 and unknown", first[0], up, down)
		}
		p.call(first[1])
		for _, next := range []Traffic{small, image, upload, page, download} {
			if predicted, took := p.TakesMs(p.now, next), p.call(next); !near(predicted, took) {
				t.Errorf("after %+v: %+v was predicted at %.1f ms, and took %.1f", first, next, predicted, took)
			}
		}
	}
}

func TestAQueueOnTheDownlinkIsNoSlowUplink(t *testing.T) {
	p := newPath(20, 20)
	p.receipt(p.send(image).id, 40, 700)
	if up, _ := p.Mbps(p.now); !near(up, 20) {
		t.Errorf("%v Mbit/s up, want 20", up)
	}
}

func TestGrantsMeasureACopyOnTheDownlink(t *testing.T) {
	p := newPath(1, 1)
	grant := func(waitMs float64) { p.Granted(p.now, minus(p.now, 20+waitMs).Add(time.Hour).UnixMicro()) }
	p.pass(2000)
	for waitMs := 1750.; waitMs >= 0; waitMs -= 250 { // they arrive together, behind a chunk
		grant(waitMs)
	}
	if got := p.TakesMs(p.now, small); got < 400 {
		t.Errorf("a small call takes %v ms, although the next chunk follows", got)
	}
	for range 16 {
		p.pass(250)
		grant(0)
	}
	if got := p.TakesMs(p.now, small); got > 60 {
		t.Errorf("a small call takes %v ms, 4 s after the copy", got)
	}
}

func TestPingsFindOtherTrafficOnTheUplink(t *testing.T) {
	p := newPath(20, 20)
	for range 2 {
		p.TakesMs(p.now, small)
		p.pass(1000)
		id, due := p.Ping(p.now)
		if p.receipt(id, 400, 0); !due {
			t.Fatal("no ping is due on a link in use")
		}
	}
	if got := p.TakesMs(p.now, small); got < 300 || p.RTTMs(p.now) != 40 {
		t.Errorf("a small call takes %v ms, and the round trip %v", got, p.RTTMs(p.now))
	}
}

func TestCallsQueueBehindEachOther(t *testing.T) {
	p := newPath(10, 10)
	p.call(upload)
	for range 10 {
		p.send(upload)
	}
	if got := p.TakesMs(p.now, upload); !near(got, 11*640+160) {
		t.Errorf("the eleventh upload takes %v ms", got)
	}
	if got := p.TakesMs(p.now, small); got > 200 || !p.Open(p.now) {
		t.Errorf("a small call takes %v ms beside them, open: %v; it should pass between chunks", got, p.Open(p.now))
	}
}

func TestWindowFollowsTheSpeed(t *testing.T) {
	for mbps, want := range map[float64]int{1: 1, 20: 3, 100: 13} {
		p := newPath(mbps, mbps)
		p.call(image)
		var sent []*Transfer
		for p.Open(p.now) && len(sent) < 100 {
			sent = append(sent, p.send(image))
		}
		if p.receipt(sent[0].id, 800/mbps, 0); len(sent) != want || !p.Open(p.now) {
			t.Errorf("%v Mbit/s: %d calls at once, want %d; open after a receipt: %v", mbps, len(sent), want, p.Open(p.now))
		}
	}
}

func TestReceiptsThatArriveTogetherOpenNoLargeWindow(t *testing.T) {
	p := newPath(20, 20)
	p.call(image)
	first, second := p.send(image), p.send(image)
	p.receipt(first.id, 1600, 0) // the link has faded to 1 Mbit/s
	p.Receipt(p.now, second.id, minus(p.now, 20).Add(time.Hour).UnixMicro())
	if up, _ := p.Mbps(p.now); up > 1.01 {
		t.Errorf("%v Mbit/s", up)
	}
}

func TestAnOverdueCallRaisesTheEstimateAtOnce(t *testing.T) {
	p := newPath(20, 20)
	p.call(image)
	p.send(image)
	if p.pass(80); !near(p.TakesMs(p.now, image), 80) {
		t.Errorf("%v ms while it is on time", p.TakesMs(p.now, image))
	}
	if p.pass(200); p.TakesMs(p.now, image) < 400 || p.Open(p.now) {
		t.Errorf("%v ms when it is 200 ms late, open: %v", p.TakesMs(p.now, image), p.Open(p.now))
	}
}

func TestALaterPingReplacesLostReceipts(t *testing.T) {
	p := newPath(20, 20)
	p.send(small)
	if p.pass(2000); p.Open(p.now) {
		t.Fatal("the link is open although a receipt is 2 s late")
	}
	id, _ := p.Ping(p.now)
	if p.receipt(id, 0, 0); !p.Open(p.now) || !near(p.TakesMs(p.now, small), 40) {
		t.Errorf("open: %v, %v ms", p.Open(p.now), p.TakesMs(p.now, small))
	}
}

// A call of 400 ms would gain 270 ms on the link at its old speed, and loses 490 ms on the faded one.
func TestRetriesFindTheRecoveryAndCostLittle(t *testing.T) {
	p := newPath(20, 20)
	p.call(image)
	stays := func() (calls int) {
		for !p.Retry(p.now, image, 270) && calls < 1000 {
			calls++
		}
		p.call(image)
		return calls
	}
	p.up = 1
	p.call(image)
	first, last := stays(), 0
	for range 200 {
		last = stays()
	}
	if first < 10 || first > 20 || last < 200 || last >= 1000 {
		t.Errorf("%d calls stay before the first retry, and %d before a late one", first, last)
	}
	p.up = 20
	if stays(); !near(p.TakesMs(p.now, image), 80) {
		t.Errorf("%v ms after one call on the recovered link", p.TakesMs(p.now, image))
	}
}

func TestResponsesMeasureAZoneWithoutReceipts(t *testing.T) {
	p := &path{Link: New(10 * time.Millisecond), now: time.Unix(1e9, 0)}
	for _, c := range []struct {
		traffic Traffic
		linkMs  float64
	}{{small, 40}, {image, 440}} {
		x := p.send(c.traffic)
		p.pass(3000 + c.linkMs)
		if !p.Open(p.now) {
			t.Error("a running call closes the window")
		}
		p.Completed(p.now, x, Outcome{ThereMs: 3000})
	}
	if up, _ := p.Mbps(p.now); !near(up, 2) || p.RTTMs(p.now) != 40 {
		t.Errorf("%v Mbit/s and %v ms, want 2 and 40", up, p.RTTMs(p.now))
	}
}

func TestPipelinedChunksMeasureTheLink(t *testing.T) {
	p := newPath(10, 10)
	for i := range 4 { // requested at once
		p.pass(200)
		p.Streamed(p.now, false, 250_000, 40+200*float64(i+1))
	}
	if up, down := p.Mbps(p.now); up != 0 || !near(down, 10) {
		t.Errorf("%v Mbit/s up, %v down", up, down)
	}
}

func TestAStepOfTheOtherClockIsForgotten(t *testing.T) {
	p := newPath(10, 10)
	for range 4 * 80 { // grants, from a clock that was set back
		p.pass(250)
		p.Granted(p.now, p.now.UnixMicro())
	}
	if got := p.TakesMs(p.now, small); !near(got, 40) {
		t.Errorf("a small call takes %v ms", got)
	}
}

func TestUnmeasuredLinkTakesFewLargeRequests(t *testing.T) {
	large, small := Traffic{Up: Load{Bulk: 5e6, Pulled: true}}, Traffic{Up: Load{Inline: 1000}}
	for chunkMs, wantCalls := range map[float64]int{1000: 0, 1: 2} {
		p := newPath(2, 2)
		p.receipt(p.send(large).id, 0, 0) // it runs for long, or is canceled
		if p.Takes(large) || !p.Takes(small) {
			t.Fatal("want only small requests beside the first large one")
		}
		for range trialPings {
			p.ping(1) // passes between two chunks
			p.ping(chunkMs)
		}
		calls := 0
		for ; p.Takes(large) && calls < 10; calls++ {
			p.send(large)
		}
		if calls != wantCalls {
			t.Errorf("after pings that have waited for %v ms, the link takes %d", chunkMs, calls)
		}
	}
}

func TestTrialGrowsOnlyWhileItsRequestsDelayFewPings(t *testing.T) {
	large := Traffic{Up: Load{Bulk: 2e6, Pulled: true}}
	for _, c := range []struct {
		name      string
		rounds    []string // the pings after each batch of requests: "x" is delayed, and "." is prompt
		wantCalls int
	}{
		{"fast link", []string{"....", "...."}, 4},
		{"fast link with jitter", []string{"...x...x...x...x...."}, 2},
		{"upload of about 2 s", []string{"xxxxxxxx...."}, 2},
		{"thin link", []string{"xxxxxxxxx....", "xx.xx.xx.xx.xx...."}, 1},
		{"link that was busy once", []string{"xxxxxxxxx....", "...."}, 2},
	} {
		p := newPath(2, 2)
		fill := func() (calls int) { // none of these calls completes
			for ; p.Takes(large) && calls < 10; calls++ {
				p.receipt(p.send(large).id, 0, 0)
			}
			return calls
		}
		calls := fill()
		for _, pings := range c.rounds {
			for _, ping := range pings {
				if p.Takes(large) {
					t.Fatalf("%s: takes a request before the end of %q", c.name, pings)
				}
				p.pass(ms(trialPingInterval))
				id, _ := p.Ping(p.now)
				p.receipt(id, map[rune]float64{'.': 1, 'x': 250}[ping], 0)
			}
			calls = fill()
		}
		if calls != c.wantCalls {
			t.Errorf("%s: takes %d requests at once, want %d", c.name, calls, c.wantCalls)
		}
	}
}

func TestPingsAreFrequentOnlyWhileATrialBlocksCalls(t *testing.T) {
	large := Traffic{Up: Load{Bulk: 5e6, Pulled: true}}
	p := newPath(2, 2)
	p.receipt(p.send(large).id, 0, 0)
	p.ping(1)
	p.Takes(large)
	for i, want := range []bool{true, false} {
		p.pass(ms(trialPingInterval))
		if _, due := p.Ping(p.now); due != want {
			t.Errorf("ping %d after a blocked call: due is %v", i+1, due)
		}
	}
}

func TestADistantThinLinkIsNotWide(t *testing.T) {
	const rtt = 160 * time.Millisecond
	for name, c := range map[string]struct {
		took   [2]time.Duration
		isWide bool
	}{
		"2 Mbit/s":   {[2]time.Duration{rtt + 524*time.Millisecond, rtt + 524*time.Millisecond}, false},
		"slow start": {[2]time.Duration{4 * rtt, 2 * rtt}, true},
	} {
		l, now := New(rtt), time.Unix(1e9, 0)
		id, _ := l.Ping(now)
		now = now.Add(rtt)
		l.Receipt(now, id, 0)
		for _, took := range c.took {
			if !l.Survey(now) {
				t.Fatalf("%s: no survey is due", name)
			}
			now = now.Add(took)
			l.Surveyed(now)
		}
		if l.IsWide() != c.isWide || l.Survey(now) {
			t.Errorf("%s: wide: %v", name, l.IsWide())
		}
	}
}
