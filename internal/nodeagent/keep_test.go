package nodeagent

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// idleAfter runs one call of f, and reports whether its sandbox is gone at a tick after it has been idle for d.
func (b *bed) idleAfter(d time.Duration, shortMB, minWarm int, single bool) bool {
	b.t.Helper()
	b.run("i1", "f", func(m *wire.Run) { m.Fn.MinWarm, m.Fn.SingleServer = minWarm, single })
	b.finish("i1", b.up("f"))
	b.now = b.now.Add(d)
	b.step(Event{Kind: EvTick, ShortMB: shortMB})
	gone := b.find(ActClose) != nil
	hb := b.n.Heartbeat(b.now)
	if s := hb.Sandboxes[0]; (s.Idle == 0) != gone || (hb.MemUsedMB == 0) != gone || s.State != api.SandboxPrepared ||
		hb.LowMemory != (shortMB > 0) {
		b.t.Fatalf("closed: %v, reported %+v", gone, hb)
	}
	return gone
}

func TestIdleSandboxesStayUntilTheyExpireOrTheHostIsShort(t *testing.T) {
	for name, c := range map[string]struct {
		keepAlive        string
		idle             time.Duration
		shortMB, minWarm int
		single, gone     bool
	}{
		"within an hour":         {idle: 59 * time.Minute},
		"after an hour":          {idle: time.Hour, gone: true},
		"... with min_warm":      {idle: 1000 * time.Hour, minWarm: 1},
		"... a single server":    {idle: 1000 * time.Hour, single: true},
		"keep_alive 0s":          {keepAlive: "0s", idle: 1000 * time.Hour},
		"keep_alive 1h":          {keepAlive: "1h", idle: time.Hour, minWarm: 1, single: true, gone: true},
		"within keep_alive":      {keepAlive: "1m", idle: 59 * time.Second},
		"after keep_alive":       {keepAlive: "1m", idle: 61 * time.Second, gone: true},
		"the host is short":      {idle: time.Minute, shortMB: 1, gone: true},
		"... and it is in use":   {idle: time.Second, shortMB: 1},
		"... and it is min_warm": {idle: time.Minute, shortMB: 1, minWarm: 1},
	} {
		b := newBed(t, func(cfg *Config) { cfg.KeepAlive = cmp.Or(c.keepAlive, cfg.KeepAlive) })
		if gone := b.idleAfter(c.idle, c.shortMB, c.minWarm, c.single); gone != c.gone {
			t.Errorf("%s: gone is %v", name, gone)
		}
	}
}

func TestTheHostGetsBackNoMoreThanItLacks(t *testing.T) {
	b := newBed(t, nil)
	b.run("i1", "f")
	older := b.up("f")
	b.finish("i1", older)
	b.now = b.now.Add(time.Minute)
	b.run("i2", "g")
	b.finish("i2", b.up("g"))
	b.now = b.now.Add(time.Minute)
	b.step(Event{Kind: EvTick, ShortMB: 1})
	if closed := b.want(ActClose).Sandbox; closed != older || len(b.n.pool.all) != 1 {
		t.Errorf("closed sandbox %d, and kept %d", closed, len(b.n.pool.all))
	}
	if b.n.Heartbeat(b.now.Add(lowMemoryHold)).LowMemory {
		t.Error("memory is low for ever")
	}
}

func TestPrewarmingBringsUpAnotherSandbox(t *testing.T) {
	b := newBed(t, nil)
	b.run("i1", "f")
	b.finish("i1", b.up("f"))
	b.run("p1", "f", func(m *wire.Run) { m.Prewarm = true })
	b.step(Event{Kind: EvStarted, Sandbox: b.want(ActStart).Sandbox})
	if c := b.want(ActComplete).Completion; c.ID != "p1" || c.Outcome != api.OutcomeOK {
		t.Fatalf("ended with %+v", c)
	}
	if s := b.n.Heartbeat(b.now).Sandboxes[0]; s.Idle != 2 {
		t.Fatalf("%d idle sandboxes, want the old and the new one", s.Idle)
	}
}

func TestPreparingStartsNothing(t *testing.T) {
	b := newBed(t, nil)
	b.run("p1", "f", func(m *wire.Run) { m.Prewarm, m.PrepareOnly = true, true })
	b.step(Event{Kind: EvArtifact, Digest: b.want(ActFetchArtifact).Digest})
	b.step(Event{Kind: EvPrepared, Digest: b.want(ActPrepare).Digest})
	c := b.want(ActComplete).Completion
	if b.find(ActStart) != nil || c.Outcome != api.OutcomeOK || c.MemUsedMB != 0 ||
		c.Sandboxes[0].State != api.SandboxPrepared {
		t.Fatalf("actions %v, completion %+v", b.acts, c)
	}
}

func TestNodeReportsItsLabelsAndAge(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Arch, c.Accelerator, c.Tags = "arm64", "gpu-a100", []string{"ssd", "eu", "ssd"} })
	b.step(Event{Kind: EvTick})
	b.now = b.now.Add(7 * time.Second)
	hb := b.n.Heartbeat(b.now)
	if got := hb.Labels.String(); got != "arch arm64, accelerator gpu-a100, tag eu, tag ssd" || hb.UptimeMs != 7000 {
		t.Errorf("labels %s, up for %d ms", got, hb.UptimeMs)
	}
	if young := newBed(t, nil); young.n.Heartbeat(young.now).UptimeMs == 0 {
		t.Error("a node without an age could be as old as any")
	}
	cfg := DefaultConfig()
	cfg.Tags, cfg.KeepAlive = []string{"No Name"}, "-1s"
	if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "tag") ||
		!strings.Contains(err.Error(), "keep_alive") {
		t.Errorf("a tag that is no name and a negative keep-alive: %v", err)
	}
}
