package async

import (
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func (b *bed) acceptIn(function, id string, g api.Group) {
	b.acceptCall(&api.Invocation{ID: id, Tenant: "t", Function: function, Group: &g})
}

func TestFinalCallBlocksNobodyAndDoesNotAge(t *testing.T) {
	b := newBed(t, 8)
	b.limit(1, api.AsyncPolicy{MaxAgeMs: 1000})
	b.acceptIn("page", "member", api.Group{Path: []string{"g"}})
	b.acceptIn("f", "final", api.Group{After: "g"})
	b.accept("t/f", "later")
	b.respond("later", wire.Response{})
	b.wait(time.Minute)
	if page := b.List(api.QueueFilter{Tenant: "t", Group: "g"}, 0, 9); page.Total != 2 || page.Calls[1].State != "held" {
		t.Errorf("the group lists %+v", page)
	}
	if all := b.Backlogs(b.now); len(all) != 1 || all[0].Function != "t/page" {
		t.Errorf("backlogs %+v", all)
	}
	b.failOver(8)
	b.wait(time.Minute)
	b.wantRan("member")
	b.respond("member", wire.Response{})
	b.wantRan("member", "final")
	if b.respond("final", wire.Response{}); len(b.byGroup) > 0 {
		t.Errorf("groups remain: %v", b.byGroup)
	}
}

func TestCancellationOfAGroupCoversLateMembersOnly(t *testing.T) {
	b := newBed(t, 1)
	b.accept("t/f", "other")
	b.acceptIn("f", "inner", api.Group{Path: []string{"g", "h"}})
	b.acceptIn("f", "final", api.Group{After: "g"})
	b.cancellation = &Cancellation{Filter: api.QueueFilter{Tenant: "t", Group: "g"}, Through: b.seq, At: b.now}
	b.step(Event{Kind: EvCancelAll, Cancellation: b.cancellation})
	b.wait(time.Minute)
	b.acceptIn("f", "late", api.Group{Path: []string{"g"}})
	b.acceptCall(&api.Invocation{ID: "foreign", Tenant: "u", Function: "f", Group: &api.Group{Path: []string{"g"}}})
	b.respond("other", wire.Response{})
	b.wantRan("other", "foreign")
	for _, id := range []string{"inner", "final", "late"} {
		if r := b.records[id].Response; r == nil || r.Code != api.CodeCanceled {
			t.Errorf("%s has the result %+v", id, r)
		}
	}
}

func TestOnlyCallsThatCanAddMembersStayInTheZone(t *testing.T) {
	b := newBed(t, 8)
	b.settings["t/parent"] = Settings{MakesCalls: true}
	for _, id := range []string{"leaf", "parent"} {
		b.acceptIn(id, id, api.Group{Path: []string{"g"}})
		attempt := b.runs[id].Attempt
		if stays := id == "parent"; attempt.Local != stays || (attempt.Group != nil) != stays {
			t.Errorf("attempt %+v", attempt)
		}
	}
}

func TestResultThatTheGroupCannotFollowIsAFailure(t *testing.T) {
	member, root := api.Group{Path: []string{"g"}}, api.Group{Root: "a", Then: "join"}
	for name, c := range map[string]struct {
		group       api.Group
		parent      bool
		destination string
		result      wire.Response
		want        string
	}{
		"confirmed":                   {root, true, "", wire.Response{ID: "a", Group: "a"}, ""},
		"not confirmed":               {root, true, "", wire.Response{ID: "a"}, "X-Request-Id"},
		"roots share a key":           {root, true, "", wire.Response{ID: "b", Group: "b"}, ""},
		"a synchronous call had it":   {root, true, "", wire.Response{ID: "b"}, "idempotency key"},
		"a leaf shares a key":         {member, false, "", wire.Response{ID: "b"}, ""},
		"and has a destination":       {member, false, "next", wire.Response{ID: "b"}, ""},
		"a member with nested shares": {member, true, "", wire.Response{ID: "b", Group: "h"}, "idempotency key"},
	} {
		b := newBed(t, 8)
		b.settings["t/f"] = Settings{MakesCalls: c.parent, Async: api.AsyncPolicy{OnSuccess: c.destination}}
		b.acceptIn("f", "a", c.group)
		b.respond("a", c.result)
		if r := b.records["a"].Response; (r.Code == api.CodeOK) != (c.want == "") || !strings.Contains(r.Message, c.want) {
			t.Errorf("%s: %+v", name, r)
		}
	}
}
