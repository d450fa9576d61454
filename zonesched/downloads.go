package zonesched

import (
	"cmp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/eta"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// All nodes share the object store. If each node of a burst fetched large code at once, all would get it late, and
// their calls would time out while a node with the code is idle. So a node that needs a long download is no candidate.
// Calls stay queued for the first node that can run them, and the zone orders a limited number of downloads.

const (
	// A download is short if it completes within shortDownload, together with the function's others from the store.
	// The store may have slowed down since it was measured, so several are never short above shortBytes.
	shortDownload = time.Second
	shortBytes    = 64_000_000
	// maxStoreDownloads limits the zone's ordered downloads from the store. A function's first one is exempt.
	maxStoreDownloads = 32
	// downloadPause is how long a node gets no order after one has failed, or a function after downloadAttempts have.
	downloadPause    = 5 * time.Second
	downloadAttempts = 3
	// downloadRedo is how many calls of each lane decide again when a download ends.
	downloadRedo = 32
)

// download is a fetch of at least wire.LargeBytes of code that is in progress.
type download struct {
	id       int64 // of the order; 0 for a short download, which is part of a dispatch
	h        *holding
	to       *node
	source   *node     // nil for the store
	upstream *download // that of the source, if it was in progress when this one began
	state    wire.DownloadState
	began    time.Time
	bytes    int64
	progress
}

// distribution is the state of a function version's code in the zone.
type distribution struct {
	downloads []*download // the oldest first
	slow      []*download // see slowdownloads.go
	// fromStore and storeBytes count the downloads without a source node, and short those within dispatches.
	fromStore, short int
	storeBytes       int64
	// arrived has nodes whose download has just completed. A random sample would not find them for a prewarm.
	arrived  []*node
	failures int // in a row
	// Until brokenUntil, calls are dispatched without the code, so that they fail with the node's own error.
	brokenUntil time.Time
}

// ordered counts the downloads that no dispatch waits for.
func (d *distribution) ordered() int { return len(d.downloads) - d.short }

// downloader is a node's part in distributing code.
type downloader struct {
	storeMbps   float64 // see wire.Heartbeat
	downloads   []*download
	pausedUntil time.Time

	peer    *wire.Peer
	uploads int // downloads whose source it is
	// After a failure between two peers, it is unknown which one is the cause.
	noUploadUntil, storeOnlyUntil time.Time
}

func (d *downloader) of(h *holding) *download {
	for _, x := range d.downloads {
		if x.h == h {
			return x
		}
	}
	return nil
}

func (f *function) codeBytes() int64 { return f.spec.ArtifactBytes + f.h.layers.bytes }

// lacksCode returns how many bytes of f's code n neither has nor fetches for a dispatch. sb is n.sandbox(f.h).
func (n *node) lacksCode(f *function, sb *sandboxes) int64 {
	if sb != nil && sb.reached() >= api.SandboxFetched {
		return 0
	}
	bytes := n.lacksLayers(f.h)
	if n.prepared(f.h) == api.SandboxNone {
		bytes += f.spec.ArtifactBytes
	}
	return bytes
}

// needsDownload reports whether n must complete a long download before it gets a dispatch of f. sb is n.sandbox(f.h).
func (n *node) needsDownload(now time.Time, f *function, sb *sandboxes) bool {
	if f.codeBytes() < wire.LargeBytes || sb != nil && sb.idle > 0 {
		return false
	}
	if d := n.code.of(f.h); d != nil {
		return d.id != 0
	}
	bytes, others := n.lacksCode(f, sb), f.h.code.storeBytes
	if bytes < wire.LargeBytes || now.Before(f.h.code.brokenUntil) {
		return false
	}
	mbps := cmp.Or(n.code.storeMbps, n.fleet.storeMbps, eta.AssumedMbps)
	mbps = min(mbps, cmp.Or(n.link.limitMbps, mbps))
	return mbpsOf(float64(bytes+others), ms(shortDownload)) > mbps || others > 0 && bytes+others > shortBytes
}

// mayDownload reports whether n can take an order for f.
func (n *node) mayDownload(now time.Time, f *function) bool {
	return n.code.of(f.h) == nil && !now.Before(n.code.pausedUntil)
}

// noteShortDownload counts the download that a dispatch of f to n is about to cause.
func (n *node) noteShortDownload(now time.Time, f *function) {
	if f.codeBytes() < wire.LargeBytes || n.code.of(f.h) != nil {
		return
	}
	if bytes := n.lacksCode(f, n.sandbox(f.h)); bytes >= wire.LargeBytes {
		n.fleet.addDownload(&download{h: f.h, to: n, began: now, bytes: bytes})
	}
}

// storeAdmits reports whether one more node may fetch h from the store. first: no node can run the function.
func (fl *fleet) storeAdmits(h *holding, first bool) bool {
	return fl.storeHasCapacity(h, first) || h.code.needsContender() && fl.storeDownloads < maxStoreDownloads
}

// storeHasCapacity is storeAdmits without contenders. Each completed download allows two more.
func (fl *fleet) storeHasCapacity(h *holding, first bool) bool {
	holders := len(h.nodes) - h.code.short
	return h.code.fromStore == 0 && (first || holders <= 0) ||
		h.code.fromStore <= holders && fl.storeDownloads < maxStoreDownloads
}

// orderDownload tells n to fetch f's code, from a peer or else from the store. It reports whether one has capacity.
func (fl *fleet) orderDownload(now time.Time, f *function, n *node, first bool, out []Action) ([]Action, bool) {
	source := fl.codeSource(now, f.h, n)
	if !n.mayDownload(now, f) || source == nil && !fl.storeAdmits(f.h, first) {
		return out, false
	}
	fl.lastDownloadID = max(fl.lastDownloadID+1, now.UnixMicro()) // also differs from those of earlier leaders
	d := &download{id: fl.lastDownloadID, h: f.h, to: n, source: source, began: now}
	d.bytes = n.lacksCode(f, n.sandbox(f.h))
	order := &wire.Download{Epoch: fl.term.Epoch(), ID: d.id, Fn: *f.spec}
	if source != nil {
		order.Source, d.upstream = source.code.peer, source.code.of(f.h)
		order.MinMbps = fl.minPeerMbps(n, source)
		permit := &wire.Permit{Tenant: f.spec.Tenant, Artifact: f.spec.Artifact}
		for i := range f.spec.Layers {
			permit.Layers = append(permit.Layers, f.spec.Layers[i].Artifact)
		}
		out = append(out, source.permit(n, permit))
	} else if !fl.storeHasCapacity(f.h, first) {
		d.contendsMbps = f.h.code.contenderMbps()
		order.MinMbps = d.contendsMbps
	}
	fl.addDownload(d)
	return append(out, Action{Kind: ActDownload, ID: f.key, Node: n.name, Download: order}), true
}

func (fl *fleet) addDownload(d *download) {
	d.meter = eta.Start(d.began, d.received)
	d.h.code.downloads = append(d.h.code.downloads, d)
	d.to.code.downloads = append(d.to.code.downloads, d)
	fl.countDownload(d, 1)
}

func (fl *fleet) removeDownload(d *download) {
	d.setTie(0)
	d.h.code.downloads = withoutDownload(d.h.code.downloads, d)
	d.to.code.downloads = withoutDownload(d.to.code.downloads, d)
	fl.countDownload(d, -1)
	fl.release(d.h)
}

func withoutDownload(list []*download, d *download) []*download {
	return slices.DeleteFunc(list, func(o *download) bool { return o == d })
}

func (fl *fleet) countDownload(d *download, delta int) {
	if d.source != nil {
		d.source.code.uploads += delta
		return
	}
	d.h.code.fromStore += delta
	d.h.code.storeBytes += int64(delta) * d.bytes
	if d.id == 0 {
		d.h.code.short += delta
	} else {
		fl.storeDownloads += delta
	}
}

// downloadsReported compares n's downloads with its report. Standbys do that too, so a new leader repeats none.
func (z *Zone) downloadsReported(now time.Time, n *node, hb *wire.Heartbeat) {
	if hb.StoreMbps != n.code.storeMbps && hb.StoreMbps > 0 {
		z.fleet.storeMbps = hb.StoreMbps
		z.fleet.healthyMbps = max(cmp.Or(z.fleet.healthyMbps, eta.AssumedMbps), hb.StoreMbps)
	}
	n.code.storeMbps, n.code.peer = hb.StoreMbps, hb.Peer
	reports := hb.Downloads[:min(len(hb.Downloads), wire.MaxDownloads)]
	for _, d := range slices.Backward(n.code.downloads) {
		i := slices.IndexFunc(reports, func(r wire.DownloadReport) bool { return r.ID == d.id })
		switch {
		case hb.Draining, d.id == 0 && d.shortEnded(hb), d.id != 0 && i < 0 && n.overdue(now, d.began):
			z.endDownload(d)
		case i >= 0 && reports[i].State == wire.DownloadRunning:
			d.note(now, reports[i].Bytes)
		case i >= 0:
			d.complete(now, reports[i].State)
			z.endDownload(d)
		case d.id == 0:
			d.note(now, 0)
		}
	}
	for _, r := range reports {
		h := z.fleet.holdings[r.Function]
		if r.State == wire.DownloadRunning && !hb.Draining && h != nil && h.fn != nil && n.code.of(h) == nil {
			z.fleet.addDownload(&download{
				id: r.ID, h: h, to: n, source: z.fleet.byName[r.Source], began: now, bytes: h.fn.codeBytes(),
				received: r.Bytes,
			})
		}
	}
}

// shortEnded reports whether the node has the artifact, or no dispatch that needs it.
func (d *download) shortEnded(hb *wire.Heartbeat) bool {
	fetched := func(s wire.SandboxReport) bool { return s.Function == d.h.key && s.State >= api.SandboxFetched }
	return slices.ContainsFunc(hb.Sandboxes, fetched) ||
		!slices.ContainsFunc(d.to.running, func(r *running) bool { return r.h == d.h })
}

// complete draws the conclusions from the outcome of an order.
func (d *download) complete(now time.Time, state wire.DownloadState) {
	d.state = state
	code := &d.h.code
	switch {
	case state == wire.DownloadDone:
		s := d.to.sandboxFor(d.h, 0) // the report's own list does not count while a dispatch is on its way
		s.state = max(s.state, api.SandboxFetched)
		s.origin = &record.Code{Source: d.sourceName(), MB: float64(d.bytes) / 1e6, TookMs: ms(now.Sub(d.began))}
		code.arrived = append(code.arrived[max(len(code.arrived)-api.MaxMinWarm, 0):], d.to)
		code.failures = 0
	case state == wire.DownloadMissing:
		code.brokenUntil = now.Add(downloadPause)
	case state == wire.DownloadStalled && d.contendsMbps > 0:
		d.blameStore()
	case d.source != nil:
		d.judgeRoot()
		if state != wire.DownloadStalled || !d.keptUp() {
			d.blamePeers(now)
		}
	default:
		d.to.code.pausedUntil = now.Add(downloadPause)
		code.failures++
		if state == wire.DownloadFailed && code.failures >= min(downloadAttempts, d.to.profile.totals.live) {
			code.brokenUntil = now.Add(downloadPause)
		}
	}
}

func (d *download) sourceName() string {
	if d.source == nil {
		return ""
	}
	return d.source.name
}

// endDownload lets the function's calls use the node, or order the next download.
func (z *Zone) endDownload(d *download) {
	z.fleet.removeDownload(d)
	if d.h.fn == nil {
		return
	}
	for _, q := range d.h.fn.lanes {
		for _, c := range q.calls[:min(len(q.calls), downloadRedo)] {
			if c.code.withheld {
				z.queue.decideAgain(c)
			}
		}
	}
}

// downloadViews is for zoneview.Node.
func (n *node) downloadViews() (views []zoneview.Download) {
	for _, d := range n.code.downloads {
		views = append(views, zoneview.Download{
			Function: d.h.key, Source: d.sourceName(), Bytes: d.bytes, ReceivedBytes: min(d.received, d.bytes),
		})
	}
	return views
}
