package nodeagent

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
)

func TestWhichForgottenCallsAreListed(t *testing.T) {
	var f forgottenCalls
	for _, c := range []wire.Completion{
		{ID: "ran", RunMs: 1, Outcome: api.OutcomeCrash},
		{ID: "never began", Outcome: api.OutcomeInternal},
		{ID: "a", RunMs: 1, Keyed: &api.Keyed{Key: "paid"}},
		{ID: "b", RunMs: 1, Keyed: &api.Keyed{Key: "crashed"}, Outcome: api.OutcomeCrash},
		{ID: "c", RunMs: 1, Keyed: &api.Keyed{Key: "event", Event: true}},
	} {
		f.add(t0, &c)
	}
	var first, later wire.Heartbeat
	later.SeenSeq = 1
	f.report(t0, &first)
	f.report(t0, &later)
	want := []uint64{api.Hash("ran"), api.Hash("paid")}
	if !slices.Equal(first.Forgotten, want) || later.Forgotten != nil {
		t.Errorf("a new leader gets %v, and later %v; want %v once", first.Forgotten, later.Forgotten, want)
	}
	if f.expire(t0.Add(callid.HorizonWindow + 1)); len(f.recent) > 0 {
		t.Errorf("%d calls have not expired", len(f.recent))
	}
}

func TestFullListSaysHowFarItReaches(t *testing.T) {
	var f forgottenCalls
	now := t0
	for i := range wire.MaxForgotten + 100 {
		now = now.Add(time.Millisecond)
		f.add(now, &wire.Completion{ID: fmt.Sprint(i), RunMs: 1})
	}
	var hb wire.Heartbeat
	f.report(now, &hb)
	_, err := wire.Encode(&hb)
	if err != nil || len(hb.Forgotten) != wire.MaxForgotten || hb.ForgottenMs != wire.MaxForgotten {
		t.Errorf("%d calls of the last %d ms, %v", len(hb.Forgotten), hb.ForgottenMs, err)
	}
}
