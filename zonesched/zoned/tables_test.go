package zoned

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/objectstore"
)

// Missing or damaged tables cost only what is in them.
func TestTablesAreStoredBesideTheModel(t *testing.T) {
	key, req := objectstore.ZoneTablesKey("z"), &api.Request{Function: "t/f", Sketch: &api.Sketch{Route: 1}}
	for _, state := range []string{"intact", "missing", "damaged"} {
		runInBubble(t, state, func(t *testing.T) {
			b := newBed(t)
			a := b.scheduler("a", nil)
			a.learn.ask(func(l *learner.Learner) {
				echo := api.Echo{Function: req.Function, Bins: make([]byte, api.NumFeatures)}
				l.Learn(&api.Sample{Echo: echo, RunMs: 9, Sketch: req.Sketch})
			})
			b.must(a.learn.save(new(uint64)))
			a.Kill()
			a.wait()
			switch state {
			case "missing":
				b.must(b.store.Delete(b.ctx, key))
			case "damaged":
				_, err := b.store.Put(b.ctx, key, bytes.NewReader([]byte{1, 2, 3}))
				b.must(err)
			}
			var log lines
			next := b.scheduler("b", func(_ *Config, d *Deps) { d.Log = slog.New(slog.NewTextHandler(&log, nil)) })
			b.until("it has the model", func() bool { return next.Model().Stats.Usable == 1 && next.Forest() != nil })
			if known := next.Forest().RunMs(req, make([]float64, 1)); known != (state == "intact") {
				t.Errorf("route known: %t", known)
			}
			if warned := strings.Contains(log.String(), "tables cannot be used"); warned != (state == "damaged") {
				t.Errorf("warned: %t", warned)
			}
		})
	}
}
