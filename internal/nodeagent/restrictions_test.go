package nodeagent

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A leader of 0.5.0 sends anything. The node must not even fetch it.
func TestForbiddenDispatchesAreRejected(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Restrictions = &api.Restrictions{NoHostNetwork: true} })
	for id, kind := range map[string]func(*wire.Run){
		"call": func(*wire.Run) {}, "preparation": func(m *wire.Run) { m.PrepareOnly = true },
		"start check": func(m *wire.Run) { m.Staged = true },
	} {
		b.run(id, "f", kind, func(m *wire.Run) { m.Fn.Network = api.NetworkHost })
		c := b.want(ActComplete).Completion
		if c.Outcome != api.OutcomeRefused || !strings.Contains(c.Message, "host_network") ||
			b.find(ActFetchArtifact) != nil {
			t.Errorf("%s: %+v", id, c)
		}
		b.want(ActReport) // or the zone would think that the node drains
	}
	b.run("allowed", "f")
	b.up("f")
	if r := b.n.Heartbeat(b.now).Restrictions; r == nil || !r.NoHostNetwork {
		t.Errorf("it reports %+v", r)
	}
}
