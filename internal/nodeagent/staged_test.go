package nodeagent

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// stage takes a staged version of "a" up to the start of its sandbox.
func (b *bed) stage(change ...func(*wire.Run)) uint64 {
	b.t.Helper()
	b.run("p", "a", append(change, func(m *wire.Run) { m.Prewarm, m.Staged = true, true })...)
	b.step(Event{Kind: EvArtifact, Digest: strings.Repeat("a", 64)})
	b.step(Event{Kind: EvPrepared, Digest: strings.Repeat("a", 64)})
	return b.want(ActStart).Sandbox
}

func TestStagedSandboxServesOnlyItsOwnVersion(t *testing.T) {
	server := func(m *wire.Run) { m.Fn.Web, m.WarmShare = &api.Web{}, 20 }
	for name, c := range map[string]struct {
		up, reused bool
		deployed   func(*wire.Run)
	}{
		"deployed":                 {true, true, func(m *wire.Run) { m.Fn.ModifiedMs, m.Fn.Env = 5, map[string]string{} }},
		"other settings":           {true, false, func(m *wire.Run) { m.Fn.Env = map[string]string{"A": "1"} }},
		"other settings, starting": {false, false, func(m *wire.Run) { m.Fn.Web.Port = 3000 }},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t, nil)
			sb := b.stage(server)
			if c.up {
				if b.step(Event{Kind: EvStarted, Sandbox: sb}); b.find(ActExec) != nil {
					t.Fatal("a staged version got a call")
				}
				if r := b.want(ActComplete).Completion.Sandboxes; len(r) != 1 || r[0].Servers != 1 {
					t.Fatalf("reported %+v, want one server", r)
				}
			}
			b.run("i", "a", server, c.deployed)
			if c.reused && b.want(ActExec).Sandbox != sb ||
				!c.reused && (b.want(ActClose).Sandbox != sb || b.want(ActStart).Sandbox == sb) {
				t.Fatalf("actions %v", b.acts)
			}
			if b.n.InUse() != 1 {
				t.Errorf("%d slots in use, want that of the call", b.n.InUse())
			}
		})
	}
}

func TestDiscardedSandboxServesNoCall(t *testing.T) {
	shared := func(m *wire.Run) { m.Fn.Concurrency, m.WarmShare = 4, 20 }
	b := newBed(t, nil)
	sb := b.stage(shared, func(m *wire.Run) { m.Discard = true })
	b.run("early", "a", shared)
	b.want(ActStart) // it does not join the check's start
	b.step(Event{Kind: EvStarted, Sandbox: sb})
	if b.want(ActClose).Sandbox != sb || b.want(ActComplete).Completion.Outcome != api.OutcomeOK {
		t.Errorf("actions %v", b.acts)
	}
}

func TestStagedSandboxThatDoesNotStart(t *testing.T) {
	b := newBed(t, nil)
	b.step(Event{Kind: EvStarted, Sandbox: b.stage(), Err: "exit 1", Outcome: api.OutcomeCrash, Result: []byte("oops")})
	if c := b.want(ActComplete).Completion; c.Outcome != api.OutcomeCrash || string(c.Result) != "oops" {
		t.Errorf("completion %+v, want the output", c)
	}
	b = newBed(t, nil)
	sb := b.stage()
	if b.step(Event{Kind: EvCancel, ID: "p", Epoch: b.n.Epoch()}); b.want(ActClose).Sandbox != sb {
		t.Error("the sandbox of a canceled deployment stays")
	}
}

func TestCallThatWasSentToAWarmServerDoesNotStartAnother(t *testing.T) {
	b := newBed(t, func(c *Config) { c.ByUse = true })
	heavy := func(m *wire.Run) { m.Fn.Web, m.Share, m.WarmShare = &api.Web{}, 600, 600 }
	b.run("first", "a", heavy)
	sb := b.up("a")
	b.run("second", "a", heavy, func(m *wire.Run) { m.Echo.Sandbox = api.SandboxWarm })
	if b.want(ActExec).Sandbox != sb {
		t.Errorf("actions %v", b.acts)
	}
}
