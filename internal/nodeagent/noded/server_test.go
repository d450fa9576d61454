package noded

import (
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/sandbox/attached"
	"github.com/rubato-faas/rubato/internal/sandbox/attached/servertest"
)

// attachedBed starts a node for an Ollama that has memory for one of its models a and b, and has loaded a. The node
// sends no periodic heartbeats.
func attachedBed(t *testing.T) (*bed, *servertest.Server) {
	ollama := servertest.Ollama(t, servertest.Model{Name: "a"}, servertest.Model{Name: "b"})
	ollama.Load("a")
	b := newBed(t, nil)
	var err error
	cfg := attached.Config{URL: ollama.URL, MemoryMB: 200, Parallel: 1}
	if b.server, err = attached.New(cfg, time.Hour, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	b.cfg.Heartbeat, b.cfg.Node.ByUse = time.Minute, true
	b.start()
	b.beatWith(func(hb *wire.Heartbeat) bool { return len(hb.Sandboxes) == 1 })
	return b, ollama
}

func (b *bed) beatWith(ok func(*wire.Heartbeat) bool) *wire.Heartbeat {
	b.t.Helper()
	for {
		if hb := b.beat(); ok(hb) {
			return hb
		}
	}
}

func (b *bed) chat(id, model string) *wire.Completion {
	b.t.Helper()
	b.run(id, func(m *wire.Run) {
		m.Fn = api.FunctionOf("t", &api.ServedModel{ID: model})
		m.Call.HTTP = &api.HTTPRequest{Method: http.MethodPost, Target: "/v1/chat/completions"}
		m.Call.Payload = []byte(`{"model": "` + model + `"}`)
	})
	return b.completion(id)
}

func TestOnlyEvictionsUnloadModels(t *testing.T) {
	b, ollama := attachedBed(t)
	if c := b.chat("adopted", "a"); c.Start != api.SandboxWarm || c.HTTP.Status != http.StatusOK {
		t.Fatalf("%+v", c)
	}
	if c := b.chat("evicts", "b"); c.Start != api.SandboxNone || !slices.Equal(ollama.Loaded(), []string{"b"}) {
		t.Fatalf("%+v; the server has %v", c, ollama.Loaded())
	}
	ollama.Unload("b")
	b.beatWith(func(hb *wire.Heartbeat) bool { return hb.Calls == 2 && len(hb.Sandboxes) == 0 })
	b.chat("reloads", "b")
	var unloads []string
	for _, r := range ollama.Requests() {
		if model, ok := strings.CutSuffix(string(r.Body), `,"keep_alive":0}`); ok {
			unloads = append(unloads, model)
		}
	}
	if !slices.Equal(unloads, []string{`{"model":"a:latest"`}) {
		t.Errorf("unloads: %v", unloads)
	}
}

func TestServerIsReportedDownBeforeItsCallFails(t *testing.T) {
	b, ollama := attachedBed(t)
	ollama.OnLoad(ollama.Kill)
	c := b.chat("dies", "b")
	down := b.beatWith(func(hb *wire.Heartbeat) bool { return hb.Server.Down != "" })
	if c.Outcome != api.OutcomeInternal || c.Code != api.CodeUnavailable || len(down.Running) != 1 {
		t.Errorf("%+v after %+v", c, down)
	}
}
