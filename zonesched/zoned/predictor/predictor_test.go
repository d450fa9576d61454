package predictor

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
)

// The tests of zoned cover training on the samples of real calls, and failovers.

var testConfig = Config{Zone: "z", Scheduler: "a", Seed: learner.DefaultConfig().Seed}

// start returns a trainer that has tried to load its model, and its log. Use it in a synctest bubble.
func start(t *testing.T, store objectstore.Store) (*Trainer, *bytes.Buffer) {
	t.Helper()
	hub, err := membus.NewHub(membus.DefaultConfig())
	must(t, err)
	bus, group, text := hub.Connect(), tasks.NewGroup(), new(bytes.Buffer)
	t.Cleanup(func() { group.Close(); _ = bus.Close() })
	log := slog.New(slog.NewTextHandler(text, nil))
	m, err := New(testConfig, Deps{
		Tasks: group, Conn: messaging.NewConn(group.Ctx, bus, log), Log: log, Shared: store, Site: store,
		Leads: func() bool { return true }, Publish: func(*learner.Forest) {},
	})
	must(t, err)
	m.Start()
	synctest.Wait()
	return m, text
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sample(runMs float64, sketch *api.Sketch) *api.Sample {
	return &api.Sample{RunMs: runMs, Sketch: sketch, Echo: api.Echo{Function: "t/f", Bins: make([]byte, api.NumFeatures)}}
}

// learnAndSave trains m on one sample, and waits until it has stored its model.
func learnAndSave(m *Trainer, s *api.Sample) {
	m.Learn(&wire.Batch{Records: []wire.Record{{Sample: s}}})
	<-time.After(saveInterval)
	synctest.Wait()
}

// A stored model that cannot be used is logged, and replaced by what the scheduler learns itself.
func TestUnusableModel(t *testing.T) {
	checkpoint := func(cfg learner.Config) []byte {
		l, err := learner.New(cfg)
		must(t, err)
		raw, err := l.Checkpoint()
		must(t, err)
		return raw
	}
	good, other := checkpoint(testConfig.learner()), testConfig.learner()
	other.Seed++
	newer := bytes.Clone(good)
	newer[0] = 100 // the version
	for name, stored := range map[string][]byte{
		"empty": {}, "damaged": good[:len(good)/2], "of another seed": checkpoint(other), "newer": newer,
		"too large": make([]byte, maxObjectBytes+1),
	} {
		synctest.Test(t, func(t *testing.T) {
			store, key := memstore.New(64<<20), objectstore.ZonePredictorKey("z")
			_, err := store.Put(t.Context(), key, bytes.NewReader(stored))
			must(t, err)
			m, log := start(t, store)
			if !strings.Contains(log.String(), "the stored model cannot be used") {
				t.Errorf("%s: log %q", name, log)
			}
			learnAndSave(m, sample(9, nil))
			if next, _ := start(t, store); next.View().Stats.Usable != 1 {
				t.Errorf("%s: the stored model has %d samples, want 1", name, next.View().Stats.Usable)
			}
		})
	}
}

// Missing or damaged tables cost only what is in them.
func TestTablesAreStoredBesideTheModel(t *testing.T) {
	key, req := objectstore.ZoneTablesKey("z"), &api.Request{Function: "t/f", Sketch: &api.Sketch{Route: 1}}
	for _, state := range []string{"intact", "missing", "damaged"} {
		synctest.Test(t, func(t *testing.T) {
			store := memstore.New(64 << 20)
			m, _ := start(t, store)
			learnAndSave(m, sample(9, req.Sketch))
			switch state {
			case "missing":
				must(t, store.Delete(t.Context(), key))
			case "damaged":
				_, err := store.Put(t.Context(), key, bytes.NewReader([]byte{1, 2, 3}))
				must(t, err)
			}
			next, log := start(t, store)
			if known := next.Forest().RunMs(req, make([]float64, 1)); known != (state == "intact") {
				t.Errorf("%s: route known: %t", state, known)
			}
			if warned := strings.Contains(log.String(), "tables cannot be used"); warned != (state == "damaged") {
				t.Errorf("%s: warned: %t", state, warned)
			}
		})
	}
}

// Each scheduler throttles its builds and adopts models at its own time. That must not change which samples it learns.
func TestOnlySamplesCountTowardDownsampling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := start(t, memstore.New(1<<20))
		m.do(func(l *learner.Learner) {
			for range downsampleAfter {
				l.SetRegrow(maxRegrow)
			}
		})
		warm := sample(1, nil)
		warm.Echo.Sandbox = api.SandboxWarm
		m.Learn(&wire.Batch{Records: slices.Repeat([]wire.Record{{Sample: warm}}, 10)})
		if learned := m.View().Stats.Usable; learned != 10 {
			t.Errorf("a new model has learned %d of 10 samples", learned)
		}
	})
}
