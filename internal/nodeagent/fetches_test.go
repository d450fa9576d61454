package nodeagent

import (
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestAbandonedFetchesDeferOthers(t *testing.T) {
	b := newBed(t, func(c *Config) { c.Slots, c.MemoryMB = 16, 1<<16 })
	read := func(key string, bytes int64) []Action {
		return b.run(key, "f", func(m *wire.Run) { m.Call.Inputs = []api.Object{{Key: key, Bytes: bytes}} })
	}
	leave := func(id string) { b.step(Event{Kind: EvCancel, ID: id, Epoch: b.n.Epoch()}) }
	fetches := func(acts []Action, want ...string) {
		t.Helper()
		var got []string
		for _, a := range acts {
			if a.Kind == ActFetch {
				got = append(got, a.Key)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("fetches %v, want %v", got, want)
		}
	}
	fetches(read("a", 1000), "a")
	fetches(read("b", 1000), "b")
	leave("a")
	fetches(read("c", 1000), "c")
	leave("b")
	fetches(read("small", 10), "small")
	for _, key := range []string{"d", "e", "f", "gone"} {
		fetches(read(key, 1000))
	}
	leave("gone")
	fetches(b.step(Event{Kind: EvFetched, Key: "c"}))
	fetches(b.step(Event{Kind: EvFetched, Key: "a"}), "f", "e")
	fetches(b.step(Event{Kind: EvFetched, Key: "b", Err: "lost"}), "d")
	leave("d")
	leave("e")
	fetches(read("g", 1000))
	b.now = b.now.Add(defersFor)
	fetches(b.step(Event{Kind: EvTick}), "g")
	if b.n.bytes != 6010 {
		t.Errorf("%d bytes are counted", b.n.bytes)
	}
}

func TestAbandonedFetchesDeferNoOtherTenant(t *testing.T) {
	b := newBed(t, func(c *Config) { c.MemoryMB = 1 << 16 })
	for _, c := range []struct {
		tenant, key string
		want        bool
	}{{"one", "a", true}, {"one", "b", true}, {"one", "c", false}, {"two", "d", true}} {
		acts := b.run(c.key, "f", func(m *wire.Run) {
			m.Fn.Tenant = c.tenant
			m.Call.Inputs = []api.Object{{Key: c.key, Bytes: 1000}}
		})
		began := slices.ContainsFunc(acts, func(a Action) bool { return a.Kind == ActFetch })
		if began != c.want {
			t.Errorf("%+v: the fetch began: %v", c, began)
		}
		b.step(Event{Kind: EvCancel, ID: c.key, Epoch: b.n.Epoch()})
	}
}
