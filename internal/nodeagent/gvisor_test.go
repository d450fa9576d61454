package nodeagent

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// Otherwise the predictor would expect the same run times as on the same hardware without gVisor.
func TestGVisorIsPartOfTheClass(t *testing.T) {
	for class, want := range map[string]string{"": "gvisor", "x86": "x86-gvisor"} {
		b := newBed(t, func(c *Config) { c.Class, c.GVisor = class, true })
		if hb := b.n.Heartbeat(b.now); !hb.GVisor || hb.ClassName != want || hb.Class != api.HardwareClass(want) {
			t.Errorf("class %q: gVisor %v, class %d %q", class, hb.GVisor, hb.Class, hb.ClassName)
		}
	}
}
