package deadletter

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
)

func add(t *testing.T, s *Store, tenant, id, function string, payload []byte) error {
	t.Helper()
	inv := &api.Invocation{ID: id, Tenant: tenant, Function: function, Async: true, Version: 3, BudgetMs: 1}
	_, err := s.Add(t.Context(), inv, payload, Letter{Code: api.CodeFunction, Reason: "two\nlines"}, false)
	return err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestListInPages(t *testing.T) {
	s := New(DefaultConfig(), "z", memstore.New(1<<20))
	for id, function := range map[string]string{"a": "f", "b": "ff", "c": "f", "d": "f"} {
		must(t, add(t, s, "t", id, function, nil))
	}
	must(t, add(t, s, "other", "e", "f", nil))
	for function, want := range map[string][]string{"": {"a", "b", "c", "d"}, "f": {"a", "c", "d"}, "g": nil} {
		var got []string
		for after, more := "", true; more; more = after != "" {
			page, next, err := s.List(t.Context(), Filter{Tenant: "t", Function: function}, after, 2)
			must(t, err)
			for _, l := range page {
				got = append(got, l.ID)
			}
			after = next
		}
		if !slices.Equal(got, want) {
			t.Errorf("function %q: %v, want %v", function, got, want)
		}
	}
	if _, _, err := s.Get(t.Context(), "t", "e"); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("another tenant's letter: %v", err)
	}
}

func TestQuota(t *testing.T) {
	cfg := DefaultConfig()
	cfg.MaxCount, cfg.MaxBytes = 1, 2000
	s := New(cfg, "z", memstore.New(1<<20))
	if err := add(t, s, "t", "large", "f", make([]byte, 2000)); !errors.Is(err, api.ErrOverloaded) {
		t.Errorf("above max_bytes: %v", err)
	}
	must(t, errors.Join(add(t, s, "t", "a", "f", nil), add(t, s, "t", "a", "f", nil), add(t, s, "other", "b", "f", nil)))
	if err := add(t, s, "t", "b", "f", nil); !errors.Is(err, api.ErrOverloaded) {
		t.Errorf("above max_count: %v", err)
	}
	must(t, s.Delete(t.Context(), "t", "a"))
	must(t, add(t, s, "t", "b", "f", nil))
}

// queue stores calls. With lost, it then reports that their outcome is unknown.
type queue struct {
	calls []*api.Invocation
	lost  bool
}

func (q *queue) InvokeAsync(_ context.Context, inv *api.Invocation) error {
	if q.calls = append(q.calls, inv); q.lost {
		return api.ErrUnavailable
	}
	return nil
}

func (q *queue) Result(context.Context, string, string) (*wire.Response, bool, error) {
	if len(q.calls) == 0 {
		return nil, false, api.ErrNotFound
	}
	return nil, true, nil
}

func TestResendQueuesOnce(t *testing.T) {
	ctx, objects, payload := t.Context(), memstore.New(4<<20), bytes.Repeat([]byte("p\n"), api.InlineBytes)
	here, there := New(DefaultConfig(), "here", objects), New(DefaultConfig(), "there", objects)
	must(t, add(t, here, "t", "a", "f", payload))
	q, other := &queue{lost: true}, &queue{}
	if _, err := here.Resend(ctx, q, "t", "a", false); !errors.Is(err, api.ErrUnavailable) {
		t.Fatalf("without the queue's reply: %v", err)
	}
	if _, err := there.Resend(ctx, other, "t", "a", false); !errors.Is(err, api.ErrExists) {
		t.Errorf("in another zone meanwhile: %v", err)
	}
	first, err := here.Resend(ctx, q, "t", "a", false)
	must(t, err)
	second, err := there.Resend(ctx, other, "t", "a", false)
	must(t, err)
	inv := q.calls[0]
	if len(q.calls) != 1 || len(other.calls) != 0 || first != inv.ID || second != first ||
		inv.Version+uint64(inv.BudgetMs) != 0 {
		t.Errorf("IDs %s and %s; queued %+v and %+v", first, second, q.calls, other.calls)
	}
	if info, err := objects.Stat(ctx, inv.PayRef); err != nil || info.Digest != api.SHA256(payload) {
		t.Errorf("payload: %+v, %v", info, err)
	}
	must(t, add(t, here, "t", "a", "f", payload)) // the failed call is redelivered
	if _, _, err := here.Get(ctx, "t", "a"); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("the resent letter: %v", err)
	}
}

func TestResentCallStartsANewChain(t *testing.T) {
	s, q := New(DefaultConfig(), "z", memstore.New(1<<20)), &queue{}
	inv := &api.Invocation{ID: "a", Tenant: "t", Function: "f", Async: true, Depth: api.MaxDepth}
	_, err := s.Add(t.Context(), inv, nil, Letter{Code: api.CodeInvalid}, false)
	must(t, err)
	_, err = s.Resend(t.Context(), q, "t", "a", false)
	must(t, err)
	if depth := q.calls[0].Depth; depth != 0 {
		t.Errorf("depth %d", depth)
	}
}

func TestLetterThatNoCallCanTakeStays(t *testing.T) {
	s, q := New(DefaultConfig(), "z", memstore.New(8<<20)), &queue{}
	inv := &api.Invocation{ID: "a", Tenant: "t", Function: "f", Async: true}
	_, err := s.Add(t.Context(), inv, make([]byte, api.MaxPayloadBytes+1), Letter{Code: api.CodeTooLarge}, false)
	must(t, err)
	if _, err := s.Resend(t.Context(), q, "t", "a", false); !errors.Is(err, api.ErrTooLarge) || len(q.calls) > 0 {
		t.Errorf("%v, with %d calls", err, len(q.calls))
	}
	_, _, err = s.Get(t.Context(), "t", "a")
	must(t, err)
}

func TestSweep(t *testing.T) {
	ctx, objects := t.Context(), memstore.New(1<<20)
	s := New(DefaultConfig(), "z", objects)
	must(t, errors.Join(add(t, s, "t", "a", "f", nil), add(t, s, "t", "b", "f", nil)))
	_, resend := s.Resend(ctx, &queue{}, "t", "b", false)
	_, handoff := s.Handoff(ctx, &api.Invocation{ID: callid.Derive("c", "next"), Tenant: "t"}, "response",
		[]byte("x"))
	_, input := objects.Put(ctx, objectstore.ObjectKey("t", "d/input"), strings.NewReader("x"))
	must(t, errors.Join(resend, handoff, input))
	for want, age := range []time.Duration{time.Minute, 2 * claimTTL, 2 * s.cfg.Keep} {
		if n, err := s.Sweep(ctx, time.Now().Add(age)); n != want || err != nil {
			t.Errorf("after %v: %d deleted, want %d; %v", age, n, want, err)
		}
	}
}

func TestSweepSparesASuspendedTenant(t *testing.T) {
	s := New(DefaultConfig(), "z", memstore.New(1<<20))
	must(t, add(t, s, "t", "a", "f", nil))
	resumed := time.Now().Add(2 * s.cfg.Keep)
	for _, c := range []struct {
		state api.TenantState
		after time.Duration
		want  int
	}{{api.TenantSuspended, 2 * s.cfg.Keep, 0}, {api.TenantActive, time.Hour, 0}, {api.TenantActive, 2 * s.cfg.Keep, 1}} {
		s.Account = func(string) *api.Account { return &api.Account{State: c.state, SinceMs: resumed.UnixMilli()} }
		if n, err := s.Sweep(t.Context(), resumed.Add(c.after)); n != c.want || err != nil {
			t.Errorf("%+v: %d deleted; %v", c, n, err)
		}
	}
}

// Earlier releases let users store objects beside the payloads for destinations.
func TestObjectsOfUsersAreNoHandoffs(t *testing.T) {
	ctx, objects, cfg := t.Context(), memstore.New(1<<20), DefaultConfig()
	cfg.MaxHandoffBytes = 2
	s, id := New(cfg, "z", objects), callid.Derive("01kd9w3c5e7g9j1m3p5r7t9w1y", "next")
	names := []string{"notes.txt", "2026/request", id + "/request.json", "old/" + id + "/request"}
	for _, name := range names {
		_, err := objects.Put(ctx, handoffPrefix("t")+name, strings.NewReader("mine"))
		must(t, err)
	}
	for _, name := range []string{"request", "response"} {
		if _, err := s.Handoff(ctx, &api.Invocation{ID: id, Tenant: "t"}, name, []byte("x")); err != nil {
			t.Errorf("they count for the quota: %v", err)
		}
	}
	if n, err := s.Sweep(ctx, time.Now().Add(2*cfg.Keep)); n != 2 || err != nil {
		t.Errorf("%d deleted, want the two handoffs; %v", n, err)
	}
	for _, name := range names {
		_, err := objects.Stat(ctx, handoffPrefix("t")+name)
		must(t, err)
	}
}

// A dead letter keeps its call's large payloads until it is deleted, or the resent call succeeds.
func TestHandoffsDoNotOutliveTheirLetter(t *testing.T) {
	ctx, objects := t.Context(), memstore.New(1<<20)
	s := New(DefaultConfig(), "z", objects)
	wantHandoffs := func(when string, want int) {
		t.Helper()
		if left, err := objectstore.List(ctx, objects, handoffPrefix("t"), 10); len(left) != want || err != nil {
			t.Errorf("%s: %d handoffs, want %d; %v", when, len(left), want, err)
		}
	}
	fail := func(source string) string {
		inv := &api.Invocation{ID: callid.Derive(source, "next"), Tenant: "t", Function: "f"}
		_, err := s.Handoff(ctx, inv, "response", []byte("large"))
		must(t, err)
		_, err = s.Add(ctx, inv, nil, Letter{}, false)
		must(t, err)
		return inv.ID
	}
	deleted, resent := fail("a"), fail("b")
	must(t, s.Delete(ctx, "t", deleted))
	wantHandoffs("after the deletion", 1)

	q := &queue{}
	_, err := s.Resend(ctx, q, "t", resent, false)
	must(t, err)
	// A function may pass its input on to another call, which does not own it.
	must(t, s.Release(ctx, &api.Invocation{ID: "other", Tenant: "t", Inputs: q.calls[0].Inputs}))
	wantHandoffs("while the resent call is queued", 1)
	must(t, s.Release(ctx, q.calls[0]))
	wantHandoffs("after its success", 0)
}

func TestWrongYearDeletesNoLetter(t *testing.T) {
	s := New(DefaultConfig(), "z", memstore.New(1<<20))
	must(t, add(t, s, "t", "a", "f", []byte("order")))
	_, err := s.Sweep(t.Context(), time.Now().AddDate(57, 0, 0))
	must(t, err)
	if _, payload, err := s.Get(t.Context(), "t", "a"); string(payload) != "order" {
		t.Errorf("got %q, %v", payload, err)
	}
}
