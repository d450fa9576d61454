package nodeagent

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// download is a fetch of code that the zone has ordered without a call.
type download struct {
	wire.DownloadReport
	endedAt time.Time
}

// downloadRetention is how long heartbeats repeat the outcome of a download, since some may be lost.
const downloadRetention = 3 * time.Second

// download begins to fetch a function's artifact and layers. Calls that arrive meanwhile wait for it.
func (n *Node) download(m *wire.Download, out []Action) []Action {
	fnKey := m.Fn.SandboxKey()
	if m.Epoch.Compare(n.epoch) < 0 || n.cannotRun(&m.Fn) != "" || len(n.downloads) >= wire.MaxDownloads {
		return out
	}
	if d := n.runningDownload(fnKey); d != nil { // the leader has taken its first order for lost
		d.ID = m.ID
		return out
	}
	d := download{ID: m.ID, Function: fnKey}
	if m.Source != nil {
		d.Source = m.Source.Node
	}
	n.downloads = append(n.downloads, d)
	a := n.artifactFor(&m.Fn, fnKey)
	a.use = n.tick()
	a.inFlight++
	if a.state == artNone { // otherwise it may still lack layers
		a.state, a.attempts = artFetching, []string{fnKey}
	}
	return append(n.trimArtifacts(out), Action{Kind: ActDownload, Download: m})
}

func (n *Node) runningDownload(fnKey string) *download {
	for i := range n.downloads {
		if d := &n.downloads[i]; d.Function == fnKey && d.State == wire.DownloadRunning {
			return d
		}
	}
	return nil
}

// downloaded handles EvDownloaded.
func (n *Node) downloaded(now time.Time, ev *Event, out []Action) []Action {
	if d := n.runningDownload(ev.Key); d != nil {
		d.State, d.endedAt = ev.DownloadState, now
	}
	return n.report(n.attemptDone(now, ev, out))
}

// artifactFetched handles EvArtifact. The zone limits large downloads, so it learns of their end at once.
func (n *Node) artifactFetched(now time.Time, ev *Event, out []Action) []Action {
	out = n.attemptDone(now, ev, out)
	if a := n.arts[ev.Digest]; a != nil && a.bytes >= wire.LargeBytes {
		out = n.report(out)
	}
	return out
}

func (n *Node) expireDownloads(now time.Time) {
	n.downloads = slices.DeleteFunc(n.downloads, func(d download) bool {
		return d.State != wire.DownloadRunning && now.Sub(d.endedAt) > downloadRetention
	})
}
