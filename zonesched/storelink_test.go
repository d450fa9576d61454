package zonesched

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// read dispatches a call that names an object without its size.
func (b *bed) read(id, object string) api.Echo {
	b.t.Helper()
	acts := b.invoke(id, "f", func(inv *api.Invocation) {
		inv.Hints = []api.Object{{Key: api.S3Key("t", "store", "bucket", object)}}
	})
	return find(acts, ActRun, id).Run.Echo
}

func (b *bed) downloaded(id string, bytes int64, tookMs float64) {
	b.done(id, "n", func(m *wire.Completion) {
		m.FetchedBytes, m.S3.DownloadedBytes, m.FetchMs, m.Sandboxes[0].Idle = bytes, bytes, tookMs, 4
		m.Echo.Bins = make([]byte, api.NumFeatures)
	})
}

func TestSizesAndSpeedsAreLearnedFromDownloads(t *testing.T) {
	b := newBed(t, nil)
	b.node("n", 4, 4)
	b.read("1", "a")
	b.downloaded("1", 1e6, 800)
	if e := b.read("2", "b"); e.MissingBytes != 1e6 || e.LinkMbps != 10 || !e.LinkMeasured {
		t.Errorf("a new object: %+v", e)
	}
	if e := b.read("3", "b"); e.MissingBytes != 0 || e.SetupMs != 800 {
		t.Errorf("an object that is still arriving: %+v", e)
	}
	if e := b.read("4", "c"); e.SetupMs != 800 {
		t.Errorf("a second download stalls for %v ms, want 800", e.SetupMs)
	}
	b.downloaded("2", 5e6, 8000)
	if e := b.read("5", "b"); e.MissingBytes != 5e6 || e.LinkMbps != 10 {
		t.Errorf("an evicted object, after a download that shared the link: %+v", e)
	}
}

func TestASlowReaderDoesNotSpoilTheSpeed(t *testing.T) {
	var speed throughput
	speed.add(t0, 1e6, 80, false)
	if speed.add(t0, 100e6, 600_000, false); speed.mbps() < 50 {
		t.Errorf("%v Mbit/s after one slow download, want at least half of 100", speed.mbps())
	}
	for range 100 {
		speed.add(t0, 1e6, 8000, false)
	}
	slow := speed.mbps()
	if speed.add(t0, 1e6, 80, true); slow > 1.1 || speed.mbps() != 100 {
		t.Errorf("%v Mbit/s after many slow downloads, and %v after a fast one; want 1 and 100", slow, speed.mbps())
	}
}

func TestASlowLinkIsTriedAgain(t *testing.T) {
	b := newBed(t, nil)
	b.node("n", 4, 4)
	b.read("1", "a")
	b.downloaded("1", 1e6, 800)
	b.z.fleet.linkSpeed = throughput{bytes: 1e6, ms: 80}
	n := b.z.fleet.byName["n"]
	for _, want := range []float64{10, 100} {
		b.after(slowLinkTTL)
		if n.updateLink(b.now); n.spec.linkMbps != want {
			t.Errorf("%v Mbit/s, want %v", n.spec.linkMbps, want)
		}
	}
}

func TestServersDownloadMeasuresTheLink(t *testing.T) {
	// A node of 0.9.0 does not report the time.
	for download, wantMbps := range map[time.Duration]float64{800 * time.Millisecond: 10, 0: 0} {
		w := newWired(t, 1, 1, server(8))
		w.call("")
		w.arrive(api.Invocation{Hints: []api.Object{{Key: api.S3Key("t", "store", "bucket", "a"), Bytes: 1e6}}})
		w.toNode("n0", nodeagent.Event{
			Kind: nodeagent.EvExecuted, ID: "c", Sandbox: 1, Took: time.Second, Download: download,
			S3: api.S3Use{Misses: 1, DownloadedBytes: 1e6},
		})
		mbps, learnedMs := w.z.fleet.byName["n0"].spec.linkMbps, w.samples[len(w.samples)-1].RunMs
		reportedMs := find(w.acts, ActRespond, "c").Response.Timing.RunMs
		if mbps != wantMbps || learnedMs != 1000-ms(download) || reportedMs != 1000 {
			t.Errorf("%v: %v Mbit/s, a run of %v ms is learned, and %v reported", download, mbps, learnedMs, reportedMs)
		}
	}
}

func TestOnlyLargeDownloadsSpreadBeforeALinkIsMeasured(t *testing.T) {
	for bytes, wantStarts := range map[int64]int{1e6: 1, 200e6: 2} {
		w := newWired(t, 2, 1, server(8))
		w.call("")
		for _, id := range []string{"a", "b", "c"} {
			hints := []api.Object{{Key: api.S3Key("t", "store", "bucket", id), Bytes: bytes}}
			w.toZone(&Event{Kind: EvArrive, Call: &api.Invocation{ID: id, Tenant: "t", Function: "f", Hints: hints}})
		}
		if w.starts != wantStarts {
			t.Errorf("objects of %d bytes are read in %v", bytes, w.in)
		}
	}
}
