package asyncq

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
	"github.com/rubato-faas/rubato/zonesched/async"
)

var pipeline = policies{"split": {Then: "join"}, "page": {}, "join": {}, "report": {}}

// InvokeAsync and Result make a bed a deadletter.Queue.
func (b *bed) InvokeAsync(ctx context.Context, inv *api.Invocation) error {
	inv, err := b.q.Prepare(pipeline, inv)
	if err != nil {
		return err
	}
	return b.q.Accept(ctx, inv)
}

func (b *bed) Result(ctx context.Context, tenant, id string) (*wire.Response, bool, error) {
	return b.q.Result(ctx, tenant, id)
}

func (b *bed) submit(function, id string, g *api.Group) {
	b.t.Helper()
	b.must(b.InvokeAsync(b.ctx, &api.Invocation{ID: id, Tenant: "t", Function: function, Async: true, Group: g}))
}

func (b *bed) resend(id string, incomplete bool) {
	b.t.Helper()
	_, err := b.q.Letters.Resend(b.ctx, b, "t", id, incomplete)
	b.must(err)
}

func in(path ...string) *api.Group { return &api.Group{Path: path, SinceMs: time.Now().UnixMilli()} }

func after(group string) *api.Group { return &api.Group{After: group, SinceMs: time.Now().UnixMilli()} }

func (b *bed) status(id string) api.GroupStatus {
	b.t.Helper()
	s, err := b.q.Group(b.ctx, "t", id, func(string) (int, error) { return 0, nil })
	b.must(err)
	return s
}

func serially(s *async.Settings) { s.Tenant.MaxRunning = 1 }

func TestFailureOfAnInnerMemberFailsBothFinalCallsUntilItIsResent(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	b.submit("split", "doc", in("batch"))
	b.submit("page", "p1", in("batch", "doc"))
	b.submit("report", callid.Final("batch"), after("batch"))
	if s := b.status("batch"); s.Pending == 0 {
		t.Errorf("without the index, the status is %+v", s)
	}
	l := b.lead(pipeline, serially)
	l.run("split", wire.Response{Result: []byte("7")})
	l.run("page", boom)
	if letters := l.drained(); len(letters) != 3 || b.status("batch").Failed != 3 {
		t.Fatalf("dead letters %+v, status %+v", letters, b.status("batch"))
	}
	inner, _, err := b.q.Letters.List(b.ctx, deadletter.Filter{Tenant: "t", Group: "doc", Function: "join"}, "", 9)
	if err != nil || len(inner) != 1 || !strings.Contains(inner[0].Reason, "p1") || inner[0].Attempts != 0 {
		t.Fatalf("the inner final call: %+v, %v", inner, err)
	}
	for _, id := range []string{"p1", callid.Final("doc"), callid.Final("batch")} {
		b.resend(id, false)
	}
	l.run("page", wire.Response{})
	if r := recordOf(t, l.run("join", wire.Response{})); string(r.ResponsePayload) != "7" {
		t.Errorf("join got %s", r.Encode())
	}
	l.run("report", wire.Response{})
	if letters := l.drained(); len(letters) > 0 || !new(b.status("batch")).Succeeded() {
		t.Errorf("dead letters %+v, status %+v", letters, b.status("batch"))
	}
}

func TestNothingButSuccessReleasesAFinalCall(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(b *bed) *leader{
		"canceled": func(b *bed) *leader {
			b.must(b.q.Cancel(b.ctx, "t", "p1", &wire.Response{ID: "p1", Code: api.CodeCanceled}))
			return b.lead(pipeline)
		},
		"canceled with its function": func(b *bed) *leader {
			_, err := b.q.CancelAll(b.ctx, api.QueueFilter{Tenant: "t", Function: "page"})
			b.must(err)
			return b.lead(pipeline)
		},
		"its letter was deleted": func(b *bed) *leader {
			l := b.lead(pipeline)
			l.run("page", boom)
			l.drained()
			b.must(b.q.Letters.Delete(b.ctx, "t", "p1"))
			return l
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, nil)
			b.submit("page", "p1", in("g"))
			l := lose(b)
			b.submit("join", "final", after("g"))
			letters := l.drained()
			if len(letters) != 1 || letters[0].Code != api.CodePrecondition {
				t.Fatalf("dead letters %+v", letters)
			}
			b.resend("final", true)
			l.run("join", wire.Response{})
		})
	}
}

func TestFinalCallOfAnOldGroupFails(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	b.submit("join", "final", &api.Group{After: "g", SinceMs: time.Now().AddDate(0, 0, -15).UnixMilli()})
	if letters := b.lead(pipeline).drained(); len(letters) != 1 || !strings.Contains(letters[0].Reason, "older") {
		t.Errorf("dead letters %+v", letters)
	}
}

func TestResentRootKeepsItsGroup(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	b.submit("split", "doc", nil)
	l := b.lead(pipeline)
	l.run("split", boom)
	if letters := l.drained(); len(letters) != 1 || b.status("doc").Failed != 1 {
		t.Fatalf("dead letters %+v, status %+v", letters, b.status("doc"))
	}
	b.resend("doc", false)
	l.run("split", wire.Response{})
	if join := l.run("join", wire.Response{}); join.ID != callid.Final("doc") {
		t.Errorf("the final call is %s", join.ID)
	}
}

func TestCanceledGroupStaysCanceled(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	b.submit("page", "p1", in("g"))
	l := b.lead(pipeline)
	l.run("page", boom)
	l.drained()
	l.stop()
	_, err := b.q.CancelAll(b.ctx, api.QueueFilter{Tenant: "t", Group: "g"})
	b.must(err)
	b.submit("page", "late", in("g", "inner"))
	b.submit("join", "final", after("g"))
	if letters := b.lead(pipeline).drained(); len(letters) != 1 {
		t.Errorf("dead letters %+v", letters)
	}
	if _, err := b.q.Letters.Resend(b.ctx, b, "t", "p1", false); !errors.Is(err, api.ErrPrecondition) {
		t.Errorf("resending: %v", err)
	}
}

func TestTheDiskDecidesWhetherAGroupHasEnded(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	b.submit("join", "final", after("g"))
	load := &async.Action{Op: async.Op{ID: "final"}, Seq: 1, WithGroup: true}
	if ev := b.q.Load(b.ctx, load); ev.GroupPending || ev.Err != nil {
		t.Errorf("without members: %+v", ev)
	}
	b.submit("page", "p1", in("outer", "g"))
	if ev := b.q.Load(b.ctx, load); !ev.GroupPending {
		t.Errorf("with a member: %+v", ev)
	}
	if _, pending, err := b.result("p1"); !pending {
		t.Errorf("the member is not found by its ID: %v", err)
	}
	raw, err := b.q.stream.GetMsg(b.ctx, 1)
	b.must(err)
	if err := wire.Decode(raw.Data, &wire.Invoke{}); !errors.Is(err, wire.ErrVersion) {
		t.Errorf("a leader without groups reads the final call: %v", err)
	}
	_, err = b.q.Group(b.ctx, "u", "g", func(string) (int, error) { return 0, nil })
	if !errors.Is(err, api.ErrNotFound) {
		t.Errorf("another tenant gets %v", err)
	}
}

func TestOnlyRootsNameAGroup(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	b.submit("page", "member", in("g"))
	l := b.lead(pipeline, func(s *async.Settings) { s.MakesCalls = true })
	for _, state := range []string{"pending", "done"} {
		if s, err := b.q.Group(b.ctx, "t", "member", func(string) (int, error) { return 0, nil }); err == nil {
			t.Errorf("a member that is %s has the group %+v", state, s)
		}
		if state == "pending" {
			l.run("page", wire.Response{})
			l.drained()
		}
	}
}

func TestEachGroupAwaitsItsOwnDestinationOfASharedResult(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	for id, g := range map[string]*api.Group{"outsider": nil, "member": in("g")} {
		b.submit("page", id, g)
		_, err := b.q.createRecord(b.ctx, "t", id, &wire.Response{ID: "member"})
		b.must(err)
	}
	l := b.lead(policies{"page": {OnSuccess: "join"}, "join": {}})
	ids := map[string]bool{l.run("join", boom).ID: true, l.run("join", boom).ID: true}
	if l.drained(); len(ids) != 2 || b.status("g").Failed != 1 {
		t.Errorf("destinations %v, status %+v", ids, b.status("g"))
	}
}
