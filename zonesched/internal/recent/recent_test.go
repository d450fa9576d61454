package recent

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

const ttl, maxBytes = 10 * time.Minute, 1 << 20

func TestEntriesExpire(t *testing.T) {
	c, now := New[string, string](ttl, maxBytes), time.Unix(0, 0)
	c.Put(now, "t", "k", "first", 0)
	c.Put(now, "t", "k", "second", 0)
	if got, ok := c.Get(now.Add(ttl), "k"); !ok || got != "first" {
		t.Fatalf("got %q, want the first value until its time is over", got)
	}
	late := now.Add(ttl + 1)
	if _, ok := c.Get(late, "k"); ok {
		t.Fatal("the value has not expired")
	}
	c.Put(late, "t", "k", "third", 0)
	if got := slices.Collect(c.Values); !slices.Equal(got, []string{"third"}) || !c.LastEviction().At.IsZero() {
		t.Fatalf("the cache has %q, and the eviction %+v", got, c.LastEviction())
	}
}

// A tenant that floods the cache evicts only its own entries, whether they are many or large.
func TestAFloodLeavesTheEntriesOfOthers(t *testing.T) {
	for name, size := range map[string]int{"many": 0, "large": 4 << 10} {
		t.Run(name, func(t *testing.T) {
			c, now := New[string, int](ttl, maxBytes), time.Unix(0, 0)
			put := func(tenant string, i int) { c.Put(now, tenant, fmt.Sprint(tenant, i), i, size) }
			const calls = 100 // of the neighbor, one a second
			for i := range calls {
				put("neighbor", i)
				for j := range 100 {
					put("greedy", i*100+j)
				}
				now = now.Add(time.Second)
			}
			for i := range calls {
				if got, ok := c.Get(now, fmt.Sprint("neighbor", i)); !ok || got != i {
					t.Fatalf("the entry of call %d is gone", i)
				}
			}
			if _, ok := c.Get(now, "greedy9999"); !ok || c.bytes > maxBytes || c.bytes < maxBytes*9/10 {
				t.Errorf("%d entries that count %d bytes, the last of the flood: %v", len(c.byKey), c.bytes, ok)
			}
			if e := c.LastEviction(); e.Tenant != "greedy" || e.Age >= calls*time.Second {
				t.Errorf("the last eviction is %+v", e)
			}
			c.Purge("greedy")
			if got := slices.Collect(c.Values); len(got) != calls || !slices.IsSorted(got) {
				t.Errorf("after the purge, the cache has %v", got)
			}
			c.Expire(now.Add(ttl))
			if c.bytes != 0 || len(c.byKey) != 0 || c.newest != nil || len(c.owners) != 0 || len(c.most) != 0 {
				t.Errorf("after all entries have expired: %+v", c)
			}
		})
	}
}
