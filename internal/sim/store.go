package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/eta"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/zonesched"
)

// store carries a zone's downloads if they depend on each other: through Zone.StoreMbps or Zone.Peers. It advances them
// in fixed steps. Each gets an equal part of its node's link and of its source's, or a max-min fair part of the store.
// A receiver never overtakes its source. The ordinary link of a node then only carries uploads to S3.
type store struct {
	mbps      float64
	peers     bool
	transfers []*transfer
	sentBytes float64
	// lost has the files whose last transfer has failed. The zone may name their node as a source before it knows that.
	lost map[nodeFile]bool
}

type nodeFile struct {
	node *node
	key  string
}

// transfer is one download.
type transfer struct {
	to, source     *node // source is nil for the store
	gen, sourceGen uint32
	upstream       *transfer // the source's own, if it was in progress
	work           work
	rate           float64 // in bytes per step
	meter          eta.Meter
	failed, gaveUp bool
}

const storeStep = 5 * time.Millisecond

func bytesPerStep(mbps float64) float64 { return cmp.Or(mbps, 1e9) * 1e6 / 8 * storeStep.Seconds() }

// download begins to fetch an input, an S3 object or an artifact. source may be nil.
func (f *fleet) download(n *node, w work, source *wire.Peer) {
	w.bytes, w.began = w.left, f.loop.now
	if f.store.mbps == 0 && !f.store.peers {
		f.hardware.transfer(n, w)
		return
	}
	t := &transfer{to: n, gen: n.gen, work: w, meter: eta.Start(f.loop.clock(), 0)}
	if source != nil {
		t.source = &f.nodes[nodeOf(source.Node)]
		t.sourceGen = t.source.gen
		t.work.bytes = 0 // it does not measure the store
	}
	if f.store.lost == nil {
		f.store.lost = map[nodeFile]bool{}
	}
	delete(f.store.lost, nodeFile{n, w.key})
	f.store.transfers = append(f.store.transfers, t)
	if len(f.store.transfers) == 1 {
		f.scheduleStore()
	}
}

func (f *fleet) scheduleStore() {
	f.loop.at(f.loop.now+int64(storeStep), event{kind: evDo, ref: f.loop.payloads.put(f.advanceStore)})
}

// setRates also finds the upstream transfers, whose orders may have arrived later.
func (s *store) setRates() {
	incoming, uploads := map[*node][]*transfer{}, map[*node]float64{}
	for _, t := range s.transfers {
		incoming[t.to] = append(incoming[t.to], t)
		uploads[t.source]++
	}
	var direct []*transfer
	for _, t := range s.transfers {
		t.rate = bytesPerStep(t.to.group.Core.LinkMbps) / float64(len(incoming[t.to]))
		if t.source == nil {
			direct = append(direct, t)
			continue
		}
		t.rate = min(t.rate, bytesPerStep(t.source.group.Core.LinkMbps)/uploads[t.source])
		for _, u := range incoming[t.source] {
			if t.upstream == nil && u.work.key == t.work.key {
				t.upstream = u
			}
		}
		if t.upstream != nil {
			t.rate = max(min(t.rate, t.work.left-t.upstream.work.left), 0)
		}
	}
	slices.SortStableFunc(direct, func(a, b *transfer) int { return cmp.Compare(a.rate, b.rate) })
	left := bytesPerStep(s.mbps)
	for i, t := range direct {
		t.rate = min(t.rate, t.work.left, left/float64(len(direct)-i))
		left -= t.rate
		s.sentBytes += t.rate
	}
}

func (f *fleet) advanceStore() {
	f.store.setRates()
	var ended, running []*transfer
	for _, t := range f.store.transfers {
		t.work.left -= t.rate
		t.gaveUp = t.tooSlow(f.loop.clock())
		t.failed = t.gaveUp || !t.to.runsAs(t.gen) || t.source != nil && !t.source.runsAs(t.sourceGen) ||
			t.upstream != nil && t.upstream.failed || f.store.lost[nodeFile{t.source, t.work.key}]
		if t.failed {
			f.store.lost[nodeFile{t.to, t.work.key}] = true
		}
		if t.failed || t.work.left <= 0 {
			ended = append(ended, t)
		} else {
			running = append(running, t)
		}
	}
	f.store.transfers = running
	if len(running) > 0 {
		f.scheduleStore()
	}
	for _, t := range ended {
		switch {
		case !t.to.runsAs(t.gen):
		case !t.failed:
			f.finish(t.to, append(f.ended[:0], t.work))
		case t.work.what == doFetch:
			f.download(t.to, t.work, nil)
		default:
			ev := downloaded(t.work.order)
			ev.Err, ev.DownloadState = "its source has failed", wire.DownloadFailed
			if t.gaveUp {
				ev.Err, ev.DownloadState = "it is too slow", wire.DownloadStalled
			}
			f.step(t.to, &ev)
		}
	}
}

// tooSlow applies wire.Download.MinMbps. Downloads that do not depend on each other never give up.
func (t *transfer) tooSlow(now time.Time) bool {
	m := t.work.order
	if m == nil {
		return false
	}
	left := int64(t.work.left)
	mbps, measured := t.meter.Measure(now, m.Fn.ArtifactBytes-left, eta.Window)
	return measured && eta.TooSlow(left, m.Fn.ArtifactBytes, mbps, m.MinMbps)
}

// reportProgress sets the bytes that a node's ordered downloads have received.
func (f *fleet) reportProgress(n *node, reports []wire.DownloadReport) {
	if len(reports) == 0 {
		return
	}
	report := func(m *wire.Download, left float64) {
		for i := range reports {
			if m != nil && reports[i].ID == m.ID {
				reports[i].Bytes = m.Fn.ArtifactBytes - int64(left)
			}
		}
	}
	for _, t := range f.store.transfers {
		if t.to == n {
			report(t.work.order, t.work.left)
		}
	}
	rates := n.linkRates()
	for i := range n.link.jobs {
		w := &n.link.jobs[i]
		report(w.order, w.left-ms(f.loop.now-n.link.last)*rates[w.kernel])
	}
	for i := range n.cpu.jobs {
		report(n.cpu.jobs[i].order, 0) // only its copy remains
	}
}

// runsAs reports whether a process of the node is still running.
func (n *node) runsAs(gen uint32) bool { return n.up && n.gen == gen }

func downloaded(m *wire.Download) nodeagent.Event {
	return nodeagent.Event{
		Kind: nodeagent.EvDownloaded, Key: m.Fn.SandboxKey(), Digest: m.Fn.Artifact, DownloadState: wire.DownloadDone,
	}
}

// StoreBytes returns what a zone's store has sent, if the zone has StoreMbps or Peers.
func (w *World) StoreBytes(zone int) int64 { return int64(w.shards[zone].fleet.store.sentBytes) }

// Prewarm asks for sandboxes of the function "tenant/name", as an operator does.
func (w *World) Prewarm(zone int, function string, count int) {
	w.shards[zone].step(&zonesched.Event{Kind: zonesched.EvPrewarm, ID: function, Count: count})
}
