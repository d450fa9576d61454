package zonesched

import (
	"cmp"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/eta"
)

// A function's first download from the store holds back all others, so one node with a degraded link could block the
// function in the whole zone. But the cause of a slow download may also be the store, and a second one would then
// delay both. Only an attempt tells the two apart:
//
//  1. A download from the store is slow if its rest needs eta.Factor times the expected time of all of it. No call
//     counts on it then, and its node is no source. Peers that follow it give up by their own wire.Download.MinMbps.
//  2. If all of a function's downloads from the store are slow, one more node gets an order, as a contender. It gives
//     up after one eta.Window unless it would complete in half the time.
//  3. If it gives up, the store is slow. The zone expects that speed from then on, so the first download counts
//     again, and peers follow it. The next faster download of any node raises the expectation.

const (
	// maxSlowDownloads is the number of a function's slow downloads from which it gets no further contender.
	maxSlowDownloads = 3
	// contenderLead is how many times sooner than the slow downloads a contender must complete.
	contenderLead = 2
	// rootWindow is the shortest window by which judgeRoot decides.
	rootWindow = time.Second
)

// progress is what the zone knows of a download's speed.
type progress struct {
	received   int64
	reportedAt time.Time
	meter      eta.Meter
	// tieMbps is set while the download is slow. A new download at this speed would complete at the same time.
	tieMbps float64
	// contendsMbps is the wire.Download.MinMbps of a contender, and otherwise 0.
	contendsMbps float64
}

func (p *progress) slow() bool { return p.tieMbps > 0 }

// timely counts the ordered downloads that calls can count on.
func (d *distribution) timely() int {
	count := d.ordered()
	for _, x := range d.slow {
		if x.id != 0 {
			count--
		}
	}
	return count
}

// needsContender reports whether only slow downloads from the store hold back the others.
func (d *distribution) needsContender() bool {
	return d.fromStore > 0 && len(d.slow) == d.fromStore && len(d.slow) < maxSlowDownloads
}

// contenderMbps returns the speed that a contender must reach.
func (d *distribution) contenderMbps() (mbps float64) {
	for _, x := range d.slow {
		mbps = max(mbps, contenderLead*x.tieMbps)
	}
	return mbps
}

// expectedMbps returns the speed that n should get from the store. It ignores what n has measured, because a degraded
// link must not become its own standard.
func (fl *fleet) expectedMbps(n *node) float64 {
	share := cmp.Or(fl.healthyMbps, eta.AssumedMbps) / float64(max(fl.storeDownloads, 1))
	return min(share, cmp.Or(n.link.limitMbps, share))
}

// minPeerMbps returns the speed at which n gives up on a source. Both share their links with other downloads.
func (fl *fleet) minPeerMbps(n, source *node) float64 {
	mbps := fl.expectedMbps(n)
	for _, link := range []float64{n.code.storeMbps, n.link.limitMbps, source.link.limitMbps} {
		if link > 0 {
			mbps = min(mbps, link/treeWidth)
		}
	}
	return mbps / float64(1+len(n.code.downloads)) / eta.Factor
}

// note handles a report of a running download.
func (d *download) note(now time.Time, received int64) {
	d.received = received
	d.reportedAt = now
	d.judge(eta.Window)
}

// judgeRoot judges the root of d's tree ahead of time. Otherwise the nodes that have just left a slow tree would join
// it again, and none would be free to contend.
func (d *download) judgeRoot() {
	root := d
	for root.upstream != nil {
		root = root.upstream
	}
	if root.to.code.of(root.h) == root {
		root.judge(rootWindow)
	}
}

// judge decides whether a running download from the store is slow, if its reports cover a window.
func (d *download) judge(window time.Duration) {
	mbps, measured := d.meter.Measure(d.reportedAt, d.received, window)
	age := d.reportedAt.Sub(d.began)
	onTrial := d.contendsMbps > 0 && age < 2*eta.Window // its node may be about to give up
	if !measured || d.source != nil || onTrial {
		return
	}
	if d.id == 0 { // nodes do not report its progress, so assume that it needs as long again
		mbps = mbpsOf(float64(d.bytes), ms(age))
	}
	left, tieMbps := d.bytes-d.received, 0.0
	if eta.TooSlow(left, d.bytes, mbps, d.to.fleet.expectedMbps(d.to)/eta.Factor) {
		tieMbps = mbps * float64(d.bytes) / float64(left)
	}
	d.setTie(tieMbps)
}

// setTie keeps distribution.slow in step with tieMbps.
func (d *download) setTie(mbps float64) {
	code := &d.h.code
	code.slow = withoutDownload(code.slow, d)
	d.tieMbps = mbps
	if d.slow() {
		code.slow = append(code.slow, d)
	}
}

// blameStore handles a contender that has given up.
func (d *download) blameStore() {
	fl := d.to.fleet
	others := max(fl.storeDownloads-1, 1)
	fl.healthyMbps = d.contendsMbps / contenderLead * float64(others)
	for _, other := range d.h.code.downloads {
		other.setTie(0)
	}
}

// keptUp reports whether d, which has given up on its source, was only as slow as the source's own download.
func (d *download) keptUp() bool {
	u := d.upstream
	return u != nil && u.state != wire.DownloadDone && d.received > 0 && u.received <= eta.Factor*d.received
}
