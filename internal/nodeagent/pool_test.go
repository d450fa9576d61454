package nodeagent

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/rubato-faas/rubato/api/wire"
)

// warmMany calls count functions once. Each has its own artifact, and a sandbox of 1 MB.
func (b *bed) warmMany(count int) {
	for i := range count {
		name := fmt.Sprintf("f%04d", i)
		b.run(name, name, func(m *wire.Run) { m.Fn.MemoryMB = 1 })
		b.finish(name, b.up(name))
	}
}

func TestManyFunctionsStayWarm(t *testing.T) {
	for name, c := range map[string]struct{ memoryMB, limit, warm, artifacts int }{
		"memory for all":    {memoryMB: 1000, warm: 1000, artifacts: 1000},
		"memory for some":   {memoryMB: 100, warm: 100, artifacts: 100 + spareArtifacts},
		"an explicit limit": {memoryMB: 1000, limit: 8, warm: 8, artifacts: 8},
	} {
		b := newBed(t, func(cfg *Config) { cfg.MemoryMB, cfg.Artifacts = c.memoryMB, cmp.Or(c.limit, cfg.Artifacts) })
		b.warmMany(1000)
		warm, reports := 0, b.n.Heartbeat(b.now).Sandboxes
		for _, r := range reports {
			warm += r.Idle
		}
		if warm != c.warm || len(reports) != c.artifacts {
			t.Errorf("%s: %d sandboxes and %d artifacts, want %d and %d", name, warm, len(reports), c.warm, c.artifacts)
		}
		b.step(Event{Kind: EvFlush})
		if p := &b.n.pool; len(p.all)+len(p.byID)+len(p.byFunction)+len(p.byArtifact) > 0 {
			t.Errorf("%s: a flush has left %+v", name, p)
		}
	}
}
