package sourced

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/source"
)

// world is the zone "edge" with its catalog, and the broker "plant" with one topic. Its function fails for the message
// "bad", and takes as long as a message says that is a duration.
type world struct {
	t       *testing.T
	tasks   *tasks.Group
	letters *deadletter.Store
	changed chan struct{}
	dir     string

	mu        sync.Mutex
	resources map[string]api.Resource
	account   *api.Account
	sites     []string
	syncErr   error

	log       []broker.Message
	committed int64
	appended  chan struct{} // closed and replaced
	opened    []broker.Subscription
	openErr   error
	state     broker.State
	deleted   int
	swept     bool

	running    map[string]string // as in Zone.Running
	called     map[string]bool   // by ID
	unreported bool
	replaced   bool
	handled    []string
}

func newWorld(t *testing.T) *world {
	w := &world{
		t: t, tasks: tasks.NewGroup(), letters: deadletter.New(deadletter.DefaultConfig(), "edge", memstore.New(1<<20)),
		changed: make(chan struct{}, 1), resources: map[string]api.Resource{}, appended: make(chan struct{}),
		running: map[string]string{}, called: map[string]bool{}, dir: t.TempDir(),
	}
	t.Cleanup(w.tasks.Close)
	w.put(func(*api.EventSource) {})
	return w
}

// lead starts a leader. stop ends its term.
func (w *world) lead() (m *Manager, stop func()) {
	m = New("edge", Deps{
		Tasks: w.tasks, Log: slog.New(slog.DiscardHandler), Brokers: w, Catalog: w, Zone: w, Letters: w.letters,
		Changed: w.changed, Dir: w.dir,
	})
	stop = tasks.Background(w.t.Context(), m.Run)
	w.t.Cleanup(stop)
	return m, stop
}

// do changes or reads the world.
func (w *world) do(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) change(f func()) {
	w.do(f)
	tasks.Notify(w.changed)
}

func readings() api.Resource {
	return api.Resource{Kind: api.KindSource, Tenant: "acme", Name: "readings", Source: &api.EventSource{
		Broker: "plant", Topics: []string{"#"}, Function: "detect", Zone: "edge", ID: "abcd1234",
	}}
}

func (w *world) put(edit func(*api.EventSource)) {
	r := readings()
	edit(r.Source)
	w.change(func() { w.resources[r.Key()] = r })
}

func (w *world) publish(topic string, values ...string) {
	w.do(func() {
		for _, v := range values {
			w.log = append(w.log, broker.Message{Offset: int64(len(w.log)), Topic: topic, Value: []byte(v), Time: time.Now()})
		}
		close(w.appended)
		w.appended = make(chan struct{})
	})
}

func (w *world) Resources(kind api.ResourceKind, _ string) (all []api.Resource) {
	w.do(func() { all = slices.Collect(maps.Values(w.resources)) })
	return slices.DeleteFunc(all, func(r api.Resource) bool { return r.Kind != kind })
}

func (w *world) Resource(kind api.ResourceKind, tenant, name string) (r api.Resource, ok bool) {
	w.do(func() { r, ok = w.resources[api.ResourceKey(kind, tenant, name)] })
	return r, ok
}

func (w *world) Account(string) (a *api.Account) {
	w.do(func() { a = w.account })
	return a
}

func (w *world) Target(inv *api.Invocation) (f api.Function, _ bool) {
	w.do(func() { f.Name, f.Sites = inv.Function, w.sites })
	return f, true
}

func (w *world) Sync(context.Context) (err error) {
	w.do(func() { err = w.syncErr })
	return err
}

func (w *world) Leads() (leads bool) {
	w.do(func() { leads = !w.replaced })
	return leads
}

func (w *world) Running(context.Context, string) (calls map[string]string, complete bool, _ error) {
	w.do(func() { calls, complete = maps.Clone(w.running), !w.unreported })
	return calls, complete, nil
}

func (w *world) HasCall(_ context.Context, zone, id string) (running bool, _ error) {
	w.do(func() { running = w.running[id] == zone })
	return running, nil
}

func (w *world) Slots(context.Context) source.Slots { return source.Slots{} }

func (w *world) Secret(_, name string) ([]byte, error) { return []byte("value of " + name), nil }

func (w *world) Call(ctx context.Context, inv *api.Invocation, payload []byte, _ int) *wire.Response {
	var event struct{ Records []struct{ Data string } }
	if err := json.Unmarshal(payload, &event); err != nil {
		w.t.Error(err)
	}
	w.do(func() {
		if w.called[inv.ID] {
			w.t.Errorf("two calls have the ID %s, so the zone would run only the first", inv.ID)
		}
		w.running[inv.ID], w.called[inv.ID] = "", true
	})
	defer w.do(func() { delete(w.running, inv.ID) })
	for _, r := range event.Records {
		if r.Data == "bad" {
			return &wire.Response{Code: api.CodeFunction, Message: "boom"}
		}
		d, _ := time.ParseDuration(r.Data)
		tasks.Sleep(ctx, d)
		w.do(func() { w.handled = append(w.handled, r.Data) })
	}
	return &wire.Response{}
}

func (w *world) List(string) []api.Broker   { return []api.Broker{{Name: "plant"}} }
func (w *world) Spoolers() []broker.Spooler { return []broker.Spooler{w} }

func (w *world) Sweep(_ context.Context, exists func(tenant, id string) bool) error {
	if id := readings().Source.ID; !exists("acme", id) {
		w.do(func() { w.swept = true })
	}
	return nil
}

func (w *world) Resolve(
	_ string, s *api.EventSource, secret []byte,
) (broker.Kind, broker.Driver, broker.Endpoint, error) {
	if s.Broker != "plant" {
		return "", nil, broker.Endpoint{}, fmt.Errorf("%w: no broker %s", api.ErrNotFound, s.Broker)
	}
	return broker.MQTT, w, broker.Endpoint{Password: string(secret)}, nil
}

func (w *world) Check(context.Context, *broker.Subscription) (err error) {
	w.do(func() { err = w.openErr })
	return err
}

func (w *world) Open(_ context.Context, s *broker.Subscription) (c broker.Consumer, err error) {
	w.do(func() {
		if err = w.openErr; err == nil {
			c, w.opened = &reader{w, w.committed}, append(w.opened, *s)
		}
	})
	return c, err
}

func (w *world) Delete(context.Context, *broker.Subscription) error {
	w.do(func() { w.deleted++ })
	return nil
}

// queue keeps the last asynchronous call.
type queue struct{ api.Invocation }

func (q *queue) InvokeAsync(_ context.Context, inv *api.Invocation) error {
	q.Invocation = *inv
	return nil
}

func (*queue) Result(context.Context, string, string) (*wire.Response, bool, error) {
	return nil, false, api.ErrNotFound
}

type reader struct {
	*world
	next int64
}

func (r *reader) Fetch(ctx context.Context) (messages []broker.Message, _ error) {
	for {
		var appended chan struct{}
		r.do(func() { messages, r.next, appended = r.log[r.next:], int64(len(r.log)), r.appended })
		if len(messages) > 0 {
			return messages, nil
		}
		if !tasks.Await(ctx, appended) {
			return nil, ctx.Err()
		}
	}
}

func (r *reader) Commit(_ context.Context, positions []broker.Position) error {
	r.do(func() { r.committed = positions[0].Next })
	return nil
}

func (r *reader) State() (s broker.State) {
	r.do(func() {
		s = r.state
		s.Unfetched = int64(len(r.log)) - r.next
	})
	return s
}

func (r *reader) Close() {}

// after lets virtual time pass, and compares the messages that were handled since its last call.
func (w *world) after(d time.Duration, handled ...string) {
	w.t.Helper()
	tasks.Sleep(w.t.Context(), d)
	var got []string
	if w.do(func() { got, w.handled = w.handled, nil }); !slices.Equal(got, handled) {
		w.t.Fatalf("handled %q, want %q", got, handled)
	}
}

// expect checks the state of the only source, and a part of its problem.
func expect(t *testing.T, m *Manager, state api.SourceState, problem string) api.SourceStatus {
	t.Helper()
	all := m.Statuses("acme")
	if len(all) != 1 || all[0].State != state || !strings.Contains(all[0].Problem, problem) ||
		problem == "" && all[0].Problem != "" {
		t.Fatalf("%+v, want %s with the problem %q", all, state, problem)
	}
	return all[0]
}
