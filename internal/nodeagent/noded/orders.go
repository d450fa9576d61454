package noded

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/internal/nodeagent/peers"
)

const (
	// orderTimeout is how long an ordered download may go without progress. The leader then chooses another node.
	orderTimeout = 30 * time.Second
	// peerPause is how long inputs come from the store after a peer has failed. Their calls would pay for each attempt.
	peerPause = time.Minute
)

// order is a wire.Download in progress.
type order struct {
	tenant   string
	cancel   context.CancelFunc
	received atomic.Int64
}

type peerFailure struct {
	source wire.Peer
	at     time.Time
	slow   bool
}

// recent may be called on nil.
func (p *peerFailure) recent() bool { return p != nil && time.Since(p.at) < peerPause }

func (d *Daemon) onDownload(m *wire.Download) {
	d.loop.post(nodeagent.Event{Kind: nodeagent.EvDownload, Order: m})
}

// download executes ActDownload.
func (d *Daemon) download(m *wire.Download) {
	ctx, cancel := context.WithCancel(d.loop.ctx)
	key, o := m.Fn.SandboxKey(), &order{tenant: m.Fn.Tenant, cancel: cancel}
	d.orders[key] = o
	d.loop.tasks.Go(func() {
		defer cancel()
		how := fetchOptions{source: m.Source, timeout: orderTimeout, received: &o.received, minMbps: m.MinMbps}
		err := d.files.fetchArtifact(ctx, &m.Fn, how)
		if err == nil {
			err = d.files.fetchLayers(ctx, &m.Fn, how)
		}
		if errors.Is(err, errSlow) {
			d.log.Info("gave up a slow download; the leader chooses again", "function", key, "min_mbps", m.MinMbps)
		} else if err != nil && m.Source == nil && ctx.Err() == nil {
			d.log.Warn("cannot download the code of a function", "function", key, "err", err)
		}
		ev := nodeagent.Event{Kind: nodeagent.EvDownloaded, Key: key, Digest: m.Fn.Artifact}
		ev.DownloadState = downloadState(err)
		d.loop.do(func() {
			delete(d.orders, key)
			d.step(withError(ev, err))
		})
	})
}

func downloadState(err error) wire.DownloadState {
	switch {
	case err == nil:
		return wire.DownloadDone
	case errors.Is(err, api.ErrNotFound):
		return wire.DownloadMissing
	case errors.Is(err, api.ErrDeadline):
		return wire.DownloadStalled
	}
	return wire.DownloadFailed
}

func (d *Daemon) onPermit(p *wire.Permit) {
	var paths []string
	if p.Input != "" {
		paths = append(paths, d.files.objectPath(p.Input))
	}
	if filepath.IsLocal(p.Artifact) {
		paths = append(paths, d.files.artifactPath(p.Artifact))
	}
	for _, digest := range p.Layers {
		if filepath.IsLocal(digest) {
			paths = append(paths, d.files.layerPath(digest))
		}
	}
	d.loop.do(func() {
		if d.files.peers != nil && p.Epoch.Compare(d.core.Epoch()) >= 0 {
			d.files.peers.Permit(p.Reader, p.Tenant, paths)
		}
	})
}

// abortTransfers stops the downloads and uploads of a deleted tenant. Call it on the loop.
func (d *Daemon) abortTransfers(tenant string) {
	for _, o := range d.orders {
		if o.tenant == tenant {
			o.cancel()
		}
	}
	if d.files.peers != nil {
		d.files.peers.Revoke(tenant)
	}
}

// startPeers listens for other nodes, if that is configured. Without a listener, the node uses only the store.
func (d *Daemon) startPeers() (stop func()) {
	if d.cfg.Peers.Listen == "" || d.deps.Server != nil {
		return func() {}
	}
	deps := peers.Deps{Host: d.deps.Host, Open: d.files.open, LinkMbps: d.cfg.Node.LinkMbps}
	d.files.peers, d.peersErr = peers.Start(d.cfg.Peers, deps)
	if d.peersErr != nil {
		d.log.Warn("cannot listen for other nodes: running without peers", "err", d.peersErr)
		return func() {}
	}
	return d.files.peers.Close
}

// describeDownloads adds to a heartbeat what the core does not know.
func (d *Daemon) describeDownloads(hb *wire.Heartbeat) {
	hb.TakesDownloads, hb.StoreMbps = true, float64(d.files.storeKbps.Load())/1000
	if p := d.files.peers; p != nil {
		hb.Peer = &wire.Peer{Node: d.cfg.Name, Address: p.Address, Key: p.Key}
	}
	for i, r := range hb.Downloads {
		if o := d.orders[r.Function]; o != nil {
			hb.Downloads[i].Bytes = o.received.Load()
		}
	}
}

func (d *Daemon) peerRemarks() []wire.Remark {
	if d.peersErr != nil {
		return []wire.Remark{{
			Advice: true, Problem: "runs without peers: " + d.peersErr.Error(),
			Fix: "Set node.peers.listen to a free port, and restart the node.",
		}}
	}
	f := d.files.peerFailure.Load()
	switch {
	case !f.recent():
		return nil
	case f.slow:
		return []wire.Remark{{
			Advice: true, Problem: fmt.Sprintf("node %s sent an input much more slowly than the store", f.source.Node),
			Fix: "If that repeats, check that node's link.",
		}}
	}
	return []wire.Remark{{
		Advice: true, Problem: fmt.Sprintf("could not fetch from node %s at %s", f.source.Node, f.source.Address),
		Fix: "If that repeats, open this port between the zone's nodes.",
	}}
}
