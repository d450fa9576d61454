package nodeagent

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

const mb = 1 << 20

func s3Key(name string) string { return api.S3Key("t", "store", "bucket", name) }

func s3Bed(t *testing.T) *bed {
	b := newBed(t, func(c *Config) { c.CacheBytes = 30 * mb })
	b.step(Event{Kind: EvHello, Epoch: api.Epoch{Generation: 9}})
	return b
}

func (b *bed) cached(name string, bytes int64, upload bool) {
	b.now = b.now.Add(time.Second)
	b.step(Event{Kind: EvCached, Key: s3Key(name), Bytes: bytes, Upload: upload})
}

func TestProxyEntriesAreAnnouncedAsTheyGrow(t *testing.T) {
	b := s3Bed(t)
	for _, bytes := range []int64{8 * mb, 16 * mb} {
		b.cached("a", bytes, false)
		c := b.want(ActComplete).Completion
		if !c.CacheOnly || len(c.Objects) != 1 || c.Objects[0].Bytes != bytes ||
			b.n.Heartbeat(b.now).ObjectSum != api.ObjectMark(api.Hash(s3Key("a")), bytes) {
			t.Fatalf("at %d bytes: %+v", bytes, c)
		}
	}
	if b.cached("a", 16*mb, false); len(b.acts) > 0 {
		t.Errorf("a hit causes %v", b.acts)
	}
	b.cached("a", 0, false)
	if hb := b.n.Heartbeat(b.now); len(b.want(ActComplete).Completion.Evicted) != 1 ||
		hb.ObjectSum+uint64(hb.CacheBytes) != 0 {
		t.Errorf("after its removal: %+v", hb)
	}
}

func TestNewUploadOutlastsPopularEntriesForAWhile(t *testing.T) {
	for _, c := range []struct {
		wait   time.Duration
		victim string
	}{{0, "popular"}, {uploadGrace, "output"}} {
		b := s3Bed(t)
		for range 5 {
			b.cached("popular", 10*mb, false)
		}
		b.cached("output", 10*mb, true)
		b.now = b.now.Add(c.wait)
		if b.cached("next", 20*mb, true); b.want(ActDropObject).Key != s3Key(c.victim) {
			t.Errorf("after %v, want %s to be evicted: %v", c.wait, c.victim, b.acts)
		}
	}
}

func TestHintsAreNotFetchedAndDownloadsCountAsFetch(t *testing.T) {
	b := newBed(t, nil)
	b.run("i", "a", func(m *wire.Run) { m.Call.Hints = []api.Object{{Key: s3Key("a"), Bytes: mb}} })
	if b.find(ActFetch) != nil {
		t.Fatalf("actions %v", b.acts)
	}
	use := api.S3Use{Misses: 1, DownloadedBytes: mb}
	b.step(Event{
		Kind: EvExecuted, ID: "i", Sandbox: b.up("a"), Took: time.Second, S3: use,
		Download: time.Second / 4, Transfer: time.Second / 10,
	})
	if c := b.want(ActComplete).Completion; c.FetchMs != 250 || c.RunMs != 750 || c.TransferMs != 100 || c.S3 != use {
		t.Errorf("completion %+v", c)
	}
}
