package nodeagent

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// streamed makes a call of a web server whose leader accounts for streams.
func streamed(m *wire.Run) {
	m.Fn.Web, m.Exchange, m.Share, m.WarmShare, m.Echo.Bins = &api.Web{}, true, 800, 800, []byte{1}
}

// beginStream completes a call with the beginning of its response.
func (b *bed) beginStream(id string, sb uint64) {
	b.t.Helper()
	b.step(Event{Kind: EvExecuted, ID: id, Sandbox: sb, Streams: true, Took: time.Millisecond})
	if c := b.want(ActComplete).Completion; !c.Streams {
		b.t.Fatalf("completion %+v", c)
	}
	b.step(Event{Kind: EvAck, Epoch: b.n.Epoch(), IDs: []string{id}})
}

func (b *bed) shares() (sum int) {
	for _, r := range b.n.Heartbeat(b.now).Running {
		sum += r.Share
	}
	return sum
}

func TestStreamHasItsSlotUntilItsLastByte(t *testing.T) {
	b := newBed(t, nil)
	b.run("i", "a", streamed)
	sb := b.up("a")
	if b.beginStream("i", sb); b.n.InUse() != 1 || b.n.Idle() {
		t.Fatalf("%d slots in use, idle: %v", b.n.InUse(), b.n.Idle())
	}
	if b.step(Event{Kind: EvCancel, ID: "i", Epoch: b.n.Epoch()}); b.want(ActStop).Sandbox != sb {
		t.Errorf("actions %v", b.acts)
	}
	b.step(Event{Kind: EvStreamClosed, ID: "i", FirstByte: 2 * time.Millisecond, Took: 11 * time.Second})
	c := b.want(ActComplete).Completion
	if c.Stream != wire.StreamClosed || c.FirstByteMs != 2 || c.RunMs != 11000 || len(c.Echo.Bins) == 0 {
		t.Errorf("report %+v", c)
	}
	if b.n.InUse() != 0 {
		t.Errorf("%d slots in use", b.n.InUse())
	}
}

// It would take the report for the completion of an unknown call.
func TestOlderLeaderGetsNoReportAboutAStream(t *testing.T) {
	b := newBed(t, nil)
	b.run("i", "a", streamed, func(m *wire.Run) { m.Exchange = false })
	b.beginStream("i", b.up("a"))
	if b.step(Event{Kind: EvStreamClosed, ID: "i"}); b.find(ActComplete) != nil || b.n.InUse() != 0 {
		t.Errorf("%d slots in use, actions %v", b.n.InUse(), b.acts)
	}
}

func TestStreamThatIsCutOffEndsOnlyAnUnsharedSandbox(t *testing.T) {
	for _, web := range []*api.Web{nil, {}} {
		b := newBed(t, nil)
		b.run("i", "a", streamed, func(m *wire.Run) { m.Fn.Web = web })
		b.beginStream("i", b.up("a"))
		b.step(Event{Kind: EvStreamClosed, ID: "i", Outcome: api.OutcomeCanceled})
		if closed := b.find(ActClose) != nil; closed != (web == nil) {
			t.Errorf("web server: %v, actions %v", web != nil, b.acts)
		}
	}
}

func TestIdleConnectionsHaveNoSlotUpToTheirLimit(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MaxIdleConnections = 1 })
	b.run("first", "a", streamed)
	sb := b.up("a")
	b.beginStream("first", sb)
	b.step(Event{Kind: EvStreamIdle, ID: "first"})
	if c := b.want(ActComplete).Completion; c.Stream != wire.StreamIdle || len(c.Echo.Bins) > 0 || b.n.InUse() != 0 {
		t.Fatalf("%d slots in use, report %+v", b.n.InUse(), c)
	}
	b.run("second", "a", streamed)
	b.beginStream("second", sb)
	if b.step(Event{Kind: EvStreamIdle, ID: "second"}); b.n.InUse() != 1 {
		t.Fatalf("%d slots in use above the limit", b.n.InUse())
	}
	b.step(Event{Kind: EvStreamClosed, ID: "second", Took: time.Hour})
	if c := b.want(ActComplete).Completion; len(c.Echo.Bins) > 0 {
		t.Errorf("an hour of waiting is a sample: %+v", c)
	}
}

func TestIdleConnectionKeepsItsSandboxUntilItsVersionIsReplaced(t *testing.T) {
	b := newBed(t, nil)
	b.run("i", "a", streamed)
	sb := b.up("a")
	b.beginStream("i", sb)
	b.step(Event{Kind: EvStreamIdle, ID: "i"})
	b.now = b.now.Add(2 * api.DefaultKeepAlive)
	for _, ev := range []Event{{Kind: EvTick}, {Kind: EvRetire, Epoch: b.n.Epoch(), Key: "t/a@1"}, {Kind: EvTick}} {
		if b.step(ev); b.find(ActClose) != nil {
			t.Fatalf("closed at %v", &ev)
		}
	}
	b.now = b.now.Add(retireGrace)
	if b.step(Event{Kind: EvTick}); b.want(ActClose).Sandbox != sb {
		t.Errorf("actions %v", b.acts)
	}
}

func TestLongCallsAreChargedWhatTheyUse(t *testing.T) {
	b := newBed(t, func(c *Config) { c.ByUse = true })
	b.run("i", "a", streamed)
	sb := b.up("a")
	load := func(share, want int) {
		t.Helper()
		b.now = b.now.Add(time.Second)
		if b.step(Event{Kind: EvLoad, Sandbox: sb, Share: share, Took: 100 * time.Millisecond}); b.shares() != want {
			t.Fatalf("charged %d after using %d, want %d", b.shares(), share, want)
		}
	}
	load(700, 800) // too small a change
	load(3, 3)
	load(900, 900)
	b.beginStream("i", sb)
	b.step(Event{Kind: EvStreamIdle, ID: "i"})
	load(3, 0)
	load(600, 600) // a busy WebSocket
	if b.step(Event{Kind: EvStreamClosed, ID: "i"}); b.shares() != 0 {
		t.Errorf("charged %d without a connection", b.shares())
	}
}
