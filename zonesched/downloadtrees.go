package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Nodes with a wire.Peer fetch from each other. They serve files that are still growing, so a tree of any depth takes
// about treeWidth times as long as one download. A source always precedes its receivers, so there are no cycles.

const (
	treeWidth = 2
	// peerPause is how long two peers are avoided after a download between them has failed.
	peerPause = time.Minute
)

func (n *node) usesPeers(now time.Time) bool {
	return n.code.peer != nil && !now.Before(n.code.storeOnlyUntil)
}

// mayServe reports whether n can be a source for another node. One with a much slower link cannot.
func (n *node) mayServe(now time.Time, to *node) bool {
	return n != to && n.code.peer != nil && n.health.serves() && !now.Before(n.code.noUploadUntil) &&
		(n.spec.linkMbps == 0 || treeWidth*n.spec.linkMbps >= to.spec.linkMbps)
}

// codeSource returns a node that has the code of h, or else the one that has begun to fetch it first, or nil.
func (fl *fleet) codeSource(now time.Time, h *holding, to *node) *node {
	if !to.usesPeers(now) {
		return nil
	}
	available := func(n *node) bool { return n.code.uploads < treeWidth && n.mayServe(now, to) }
	from := fl.rng.IntN(max(len(h.nodes), 1))
	for k := range min(len(h.nodes), pickScan) {
		i := (from + k) % len(h.nodes)
		if n := h.nodes[i]; h.boxes[i].state >= api.SandboxFetched && n.code.of(h) == nil && available(n) {
			return n
		}
	}
	for _, d := range h.code.downloads {
		if available(d.to) && !d.slow() && !d.doomed() {
			return d.to
		}
	}
	return nil
}

// doomed reports whether a download above d has ended without success, or is slow. Its failure is then on its way down
// the tree.
func (d *download) doomed() bool {
	for u := d.upstream; u != nil && u.state != wire.DownloadDone; u = u.upstream {
		if u.to.code.of(u.h) != u || u.slow() {
			return true
		}
	}
	return false
}

// blamePeers handles the failure of d. If its source still depended on another peer, the cause may be further up.
// If its source was a contender, that may have given up.
func (d *download) blamePeers(now time.Time) {
	u := d.upstream
	if u == nil || u.state == wire.DownloadDone || u.source == nil && u.contendsMbps == 0 {
		d.source.code.noUploadUntil = now.Add(peerPause)
		d.to.code.storeOnlyUntil = now.Add(peerPause)
	} else if !d.doomed() { // keeps a failure from repeating at once
		d.to.code.pausedUntil = now.Add(TickInterval)
		d.source.code.noUploadUntil = now.Add(downloadPause)
	}
}

// permit returns the action that lets reader fetch the files of p from n.
func (n *node) permit(reader *node, p *wire.Permit) Action {
	p.Epoch, p.Reader = n.fleet.term.Epoch(), reader.code.peer.Key
	return Action{Kind: ActPermit, Node: n.name, To: reader.name, Permit: p}
}

// inputSources returns wire.Run.Sources for the dispatch r. Peers serve a large input only while it spreads: for a
// single download, the store is at least as fast. fleet.objects lists the holders about in order, which makes a tree.
func (n *node) inputSources(
	now time.Time, c *call, r *running, out []Action,
) (sources map[string]*wire.Peer, _ []Action) {
	if len(r.fetches) == 0 || !n.usesPeers(now) {
		return nil, out
	}
	for _, o := range c.inv.Inputs {
		key := api.Hash(o.Key)
		holders := n.fleet.objects[key]
		fetches := func(r *running) bool { return slices.Contains(r.fetches, key) }
		if o.Bytes < wire.LargeBytes || len(holders) < treeWidth || !fetches(r) {
			continue
		}
		source := holders[len(holders)/treeWidth-1]
		if !slices.ContainsFunc(holders[len(holders)-1].running, fetches) || !source.mayServe(now, n) {
			continue
		}
		if sources == nil {
			sources = map[string]*wire.Peer{}
		}
		sources[o.Key] = source.code.peer
		r.sharedLink = true // its time says little about the link to the store
		out = append(out, source.permit(n, &wire.Permit{Tenant: c.inv.Tenant, Input: o.Key}))
	}
	return sources, out
}
