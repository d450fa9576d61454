package zonesched

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// newNeighbours makes a zone with the function f of two tenants, t and u.
func newNeighbours(t *testing.T, change func(*Config)) *bed {
	b := newBed(t, change)
	f, _ := b.view().Function("t/f")
	f.Tenant = "u"
	b.step(&Event{Kind: EvFunctions, Functions: []api.Function{f}})
	return b
}

// Anybody may send a high priority. Beside others it helps a tenant only until it has used much more than they have.
func TestPrioritiesOfABusyTenantAreLowered(t *testing.T) {
	for name, c := range map[string]struct {
		used float64 // by t, in slot-seconds; u has used nothing
		want string  // calls by tenant and priority, in the order in which they run
	}{
		"alike": {0, "t9 t5 u5 t2 u2"},
		"busy":  {40, "u5 t9 t5 u2 t2"},
	} {
		b := newNeighbours(t, nil)
		b.z.queue.tenants.tenant(b.now, "u")
		b.z.queue.tenants.tenant(b.now, "t").used = c.used
		calls := strings.Fields("t9 t5 t2 u5 u2")
		full(b, len(calls), func(i int) {
			b.invoke(calls[i], "f", func(inv *api.Invocation) {
				inv.Tenant, inv.Priority = calls[i][:1], calls[i][1]-'0'
			})
		})
		at, got := "first", []string(nil)
		for range calls {
			at = next(b, at)
			got = append(got, at)
		}
		if order := strings.Join(got, " "); order != c.want {
			t.Errorf("%s: %s, want %s", name, order, c.want)
		}
	}
}

// A tenant that fills the queue while nobody else calls leaves room for others, whatever its priority is and however
// long its calls run.
func TestAFullQueueHasRoomForOthers(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"calls":   func(c *Config) { c.MaxWaiting = 32 },
		"backlog": func(c *Config) { c.MaxBacklog = 20 * time.Millisecond },
	} {
		b := newNeighbours(t, change)
		b.node("a", 1, 1)
		arrives := func(id, tenant string, priority uint8) bool {
			b.invoke(id, "f", func(inv *api.Invocation) { inv.Tenant, inv.Priority = tenant, priority })
			return find(b.acts, ActRespond, id) == nil
		}
		taken := 0
		for arrives(fmt.Sprint("t", taken), "t", 9) {
			taken++
		}
		if name == "calls" && taken != 1+32+32/8 { // one runs
			t.Errorf("a tenant alone has %d calls, want 37", taken)
		}
		if !arrives("u", "u", 0) {
			t.Errorf("%s: the other tenant's call is refused beside %d", name, taken)
		}
	}
}

// A busy tenant has no extra room for latency calls while others wait, too.
func TestABusyTenantHasNoExtraRoom(t *testing.T) {
	b := newNeighbours(t, func(c *Config) { c.MaxWaiting = 64 })
	for _, c := range []struct {
		used float64
		k    uint8
		want float64
	}{{0, 9, 1.125}, {0, 5, 1}, {40, 9, 1}, {40, 5, .5}, {40, 2, .5}} {
		b.z.queue.tenants.tenant(b.now, "u")
		b.z.queue.tenants.tenant(b.now, "t").used = c.used
		if len(b.z.queue.waiting) == 0 {
			full(b, 8, func(i int) {
				b.invoke(fmt.Sprint(i), "f", func(inv *api.Invocation) { inv.Tenant, inv.Priority = "tu"[i%2:i%2+1], 9 })
			})
		}
		b.step(&Event{Kind: EvTick})
		inv := &api.Invocation{Tenant: "t", Priority: c.k}
		if got := b.z.queue.limitShare(b.now, inv, 4); got != c.want {
			t.Errorf("priority %d, %v slot-seconds used: %v of the queue, want %v", c.k, c.used, got, c.want)
		}
	}
}

func TestFirstCallOfATenantOvertakesABacklog(t *testing.T) {
	for _, used := range []float64{30, 10_000} {
		b := newNeighbours(t, nil)
		b.z.queue.tenants.tenant(b.now, "t").used = used
		full(b, 20, func(i int) { b.invoke(fmt.Sprint("t", i), "f") })
		b.step(&Event{Kind: EvTick})
		b.invoke("u", "f", func(inv *api.Invocation) { inv.Tenant = "u" })
		if got := next(b, "first"); got != "u" {
			t.Errorf("beside a tenant with %v slot-seconds, %s gets the slot", used, got)
		}
	}
}
