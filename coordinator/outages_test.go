package coordinator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func TestAnOutageIsAProblemIfTheFunctionWorkedAndWorksElsewhere(t *testing.T) {
	p := newPlanner(t)
	p.Step(t0, &Event{Kind: ZonesChanged, Zones: []string{"eu", "us"}}, nil)
	outages := []api.Outage{{Function: "t/local", Worked: true}, {Function: "t/all", Worked: true}, {Function: "t/new"}}
	for _, d := range []api.Digest{
		{Zone: "eu", Health: &api.ZoneHealth{}, Outages: outages},
		{Zone: "us", Outages: outages[1:], Working: []string{"t/local", "t/new"}},
		{Zone: "eu", Seq: 1, Outages: make([]api.Outage, api.MaxOutages+1)},               // invalid
		{Zone: "eu", Seq: 2, Outages: []api.Outage{{Function: strings.Repeat("x", 999)}}}, // invalid
	} {
		p.Step(t0, &Event{Kind: DigestArrived, Digest: d}, nil)
	}
	if got := p.Failing(t0); !slices.Equal(got, []string{"t/local", "t/all"}) {
		t.Fatalf("announced %v", got)
	}
	if d := p.Status(t0)[0].Digest; d.Health.Problems != 1 || !d.Outages[0].Local {
		t.Errorf("%d problems of %v", d.Health.Problems, d.Outages)
	}
	later := t0.Add(time.Minute)
	if len(p.Failing(later)) > 0 || p.Status(later)[0].Digest.Health.Problems > 0 {
		t.Error("stale digests count")
	}
}
