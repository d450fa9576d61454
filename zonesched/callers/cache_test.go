package callers

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// remember lets c cache the result of call number i, as a standby decodes it.
func remember(t *testing.T, c *Callers, now time.Time, i, resultBytes int) {
	t.Helper()
	k := api.NewKeyed(&api.Invocation{Tenant: "acme", Function: "f", IdemKey: fmt.Sprint(i)})
	k.Digest = api.SHA256(nil)
	encoded, err := wire.Encode(&wire.Kept{Call: k, Response: &wire.Response{
		ID: fmt.Sprintf("%026d", i), Result: make([]byte, resultBytes), Timing: wire.Timing{Zone: "core", Node: "node-1"},
	}})
	var kept wire.Kept
	if err == nil {
		err = wire.Decode(encoded, &kept)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.Step(now, &Event{Kind: EvRemember, Keyed: kept.Call, Response: kept.Response}, nil)
}

func TestBusyZoneKeepsSmallResultsForTheWholeTime(t *testing.T) {
	const perSecond = 100
	c, now, calls := New(), time.Unix(0, 0), int(perSecond*cacheTTL/time.Second)
	for i := range calls {
		now = now.Add(time.Second / perSecond)
		remember(t, c, now, i, 100)
	}
	if kept := len(slices.Collect(c.results.Values)); kept != calls || c.Retention(now) != (Retention{Age: cacheTTL}) {
		t.Errorf("%d of %d results are kept, for %+v", kept, calls, c.Retention(now))
	}
}

func TestFullCacheTakesAboutItsLimitOfMemory(t *testing.T) {
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	for resultBytes, calls := range map[int]int{10: 120_000, 32 << 10: 3000} {
		c, now, before := New(), time.Unix(0, 0), heap()
		for i := range calls {
			now = now.Add(time.Millisecond)
			remember(t, c, now, i, resultBytes)
		}
		c.keys.Purge("acme")
		if share := (heap() - before) / maxCacheBytes; share < 0.8 || share > 1.2 {
			t.Errorf("results of %d bytes take %.2f times the limit", resultBytes, share)
		}
		want := Retention{Age: time.Duration(len(slices.Collect(c.results.Values))) * time.Millisecond, Tenant: "acme"}
		if got := c.Retention(now); got != want {
			t.Errorf("the retention is %+v, want %+v", got, want)
		}
		if got := c.Retention(now.Add(2 * evictionWindow)); got.Age != cacheTTL {
			t.Errorf("after the burst, the retention is %+v", got)
		}
	}
}

func TestKeyOutlivesItsEvictedResult(t *testing.T) {
	leader, now := New(), time.Unix(0, 0)
	for i := range 400 {
		remember(t, leader, now, i, 200_000)
	}
	successor := New()
	for _, kept := range leader.Remembered(now) {
		successor.Step(now, &Event{Kind: EvRemember, Keyed: kept.Call, Response: kept.Response}, nil)
	}
	for name, c := range map[string]*Callers{"leader": leader, "successor": successor} {
		c.Step(now, &Event{Kind: EvLead, Epoch: api.Epoch{Revision: 1}}, nil)
		retry := func(i int, at time.Time) Action {
			inv := &api.Invocation{ID: "retry", Tenant: "acme", Function: "f", IdemKey: fmt.Sprint(i)}
			inv.Keyed = api.NewKeyed(inv)
			return c.Step(at, &Event{Kind: EvArrive, Arrival: &Arrival{Call: inv}}, nil)[0]
		}
		if a := retry(0, now.Add(cacheTTL)); a.Kind != ActRespond || a.Response.Code != api.CodeExists ||
			a.Response.Rejected {
			t.Errorf("%s: the retry of the oldest call gets %v", name, &a)
		}
		if a := retry(399, now); a.Kind != ActRespond || len(a.Response.Result) == 0 {
			t.Errorf("%s: the retry of the newest call gets %v", name, &a)
		}
		if a := retry(0, now.Add(cacheTTL+1)); a.Kind != ActBegin {
			t.Errorf("%s: the key has not expired: %v", name, &a)
		}
	}
}

func TestKeysOfAThousandCallsASecondFit(t *testing.T) {
	c, now := New(), time.Unix(0, 0)
	add := func(calls int) {
		for range calls {
			now = now.Add(time.Millisecond)
			c.cache(now, &api.Keyed{Key: fmt.Sprintf("%032d", now.UnixMilli()), Tenant: "acme"}, ResultGone(""))
		}
	}
	add(int(cacheTTL / time.Millisecond))
	if got := c.KeyRetention(now); got != (Retention{Age: cacheTTL}) {
		t.Errorf("keys are kept for %+v", got)
	}
}
