package zoned

import (
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
)

// What earlier releases said in GET /v1/zone is still there.
func TestZoneViewHasFormerMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		raw, err := b.scheduler("a", nil).queryHere(b.ctx, "zone", "")
		b.must(err)
		var got struct{ Resort, Counters map[string]any }
		b.must(json.Unmarshal(raw, &got))
		for _, name := range strings.Fields("fallback by_rule by_fallback loss doubt share") {
			if _, ok := got.Resort[name]; !ok {
				t.Errorf("no %s in resort: %v", name, got.Resort)
			}
		}
		for _, name := range strings.Fields("Accepted Scouted ShadowSlots RuleDropped RuleRestored") {
			if _, ok := got.Counters[name]; !ok {
				t.Errorf("no %s in counters: %v", name, got.Counters)
			}
		}
	})
}
