package globald

import (
	"maps"
	"testing"

	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/learner"
)

// averages returns the digests of the averages in the newest announced pool, by zone.
func (b *bed) averages() map[string]string {
	b.t.Helper()
	version, _ := b.newest()
	b.mu.Lock()
	defer b.mu.Unlock()
	raw, err := b.object(b.pools[version])
	if err != nil {
		b.t.Fatal(err)
	}
	m, err := learner.DecodeManifest(raw)
	if err != nil {
		b.t.Fatal(err)
	}
	byZone := map[string]string{}
	for _, e := range m.Entries {
		if e.IsAverages() {
			byZone[e.Zone] = e.Digest
		}
	}
	return byZone
}

// The pool gets valid averages, and a sweep keeps them. Other averages are left out, but their zones' trees are not.
func TestAveragesAreCheckedAndKept(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1, func(c *Config) { quick(c); c.KeepModels = 0 }, nil)
	good, stolen, damaged := b.update("good", 1), b.update("other", 1).Averages, b.put([]byte{64, 1, 2})
	b.offer(good)
	for zone, digest := range map[string]string{"impostor": stolen, "damaged": damaged, "earlier-release": ""} {
		u := b.update(zone, 1)
		u.Averages = digest
		b.offer(u)
	}
	polltest.Until(t, "a pool with trees of all zones", func() bool { _, zones := b.newest(); return len(zones) == 4 })
	if got, want := b.averages(), map[string]string{"good": good.Averages}; !maps.Equal(got, want) {
		t.Errorf("averages %v, want %v", got, want)
	}
	b.sweep()
	b.sweep()
	for digest, want := range map[string]bool{good.Averages: true, stolen: false, damaged: false} {
		if got := b.there(objectstore.PredictorKey(digest)); got != want {
			t.Errorf("object %s exists: %t, want %t", digest, got, want)
		}
	}
}
