package zonesched

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Nodes are told to remove the files of deleted functions, also if they have no sandbox of them.
func TestFilesOfDeletedFunctionsArePurged(t *testing.T) {
	b := newBed(t, nil)
	purged := func(idle int) bool {
		hb := b.report("a", 4, 0)
		hb.Sandboxes = []wire.SandboxReport{{Function: "t/f@1", State: api.SandboxPrepared, Idle: idle, MemoryMB: 100}}
		for _, a := range b.step(&Event{Kind: EvHeartbeat, Heartbeat: hb}) {
			if a.Kind == ActRetire && a.ID == "t/f@1" {
				return a.Deleted
			}
		}
		return false
	}
	if purged(1) {
		t.Error("purged the current version")
	}
	next := *b.z.fleet.fns["t/f"].spec
	next.Version = 2
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{next}})
	if b.after(purgeInterval); purged(0) || purged(1) {
		t.Error("purged a version that was only replaced")
	}
	b.step(&Event{Kind: EvFunctions, Deleted: []string{"t/f"}})
	if !purged(1) {
		t.Error("not purged with its idle sandbox")
	}
	for range 2 { // the message may be lost, or the node may be of an earlier release
		if b.after(purgeInterval); !purged(0) {
			t.Error("not purged without a sandbox")
		}
		if purged(0) {
			t.Error("repeated with the next report")
		}
	}
}
