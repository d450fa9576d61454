package callers

import (
	"fmt"
	"runtime"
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
	if kept := len(c.Remembered()); kept != calls || c.Retention(now) != (Retention{Age: cacheTTL}) {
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
		if share := (heap() - before) / maxCacheBytes; share < 0.8 || share > 1.2 {
			t.Errorf("results of %d bytes take %.2f times the limit", resultBytes, share)
		}
		want := Retention{Age: time.Duration(len(c.Remembered())) * time.Millisecond, Tenant: "acme"}
		if got := c.Retention(now); got != want {
			t.Errorf("the retention is %+v, want %+v", got, want)
		}
		if got := c.Retention(now.Add(2 * evictionWindow)); got.Age != cacheTTL {
			t.Errorf("after the burst, the retention is %+v", got)
		}
	}
}
