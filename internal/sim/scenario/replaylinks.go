package scenario

import (
	"cmp"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
)

// minDownloads is how many recorded downloads an estimate of a link's speed needs.
const minDownloads = 5

// measureLinks estimates the links that had not been measured when the recording began. Most downloads may have shared
// their link, so it takes the 90th percentile of their speeds.
func (r *Record) measureLinks() {
	speeds := map[string][]float64{}
	for i := range r.Calls {
		if c := &r.Calls[i]; c.FetchedBytes >= api.LocalityBytes && c.FetchMs > 0 && c.Start != api.SandboxNone.String() {
			speeds[c.place()] = append(speeds[c.place()], transferMs(c.FetchedBytes, 1)/c.FetchMs)
		}
	}
	for i := range r.Nodes {
		n := &r.Nodes[i]
		if all := speeds[n.place()]; n.MeasuredMbps == 0 && len(all) >= minDownloads {
			slices.Sort(all)
			n.MeasuredMbps = all[len(all)*9/10]
		}
	}
}

// links returns the nodes' link speeds in Mbit/s, by place; 0 means no limit.
func (r *Record) links() map[string]float64 {
	link := map[string]float64{}
	for i := range r.Nodes {
		link[r.Nodes[i].place()] = cmp.Or(r.Nodes[i].LinkMbps, r.Nodes[i].MeasuredMbps)
	}
	return link
}

// transferMs returns the time to transfer bytes over a link.
func transferMs(bytes int64, mbps float64) float64 {
	if mbps <= 0 {
		return 0
	}
	return float64(bytes) * 8 / (mbps * 1000)
}

// storeRTT returns the median time of a fetch beyond the transfer over the node's link. It ignores calls that also
// fetched an artifact, because the time for that is not in their fetch time.
func (r *Record) storeRTT() Duration {
	link := r.links()
	var over []float64
	for i := range r.Calls {
		if c := &r.Calls[i]; c.ran() && c.FetchedBytes > 0 && c.Node != "" && c.Start != api.SandboxNone.String() {
			over = append(over, max(c.FetchMs-transferMs(c.FetchedBytes, link[c.place()]), 0))
		}
	}
	return Duration(stats.Median(over) * 1e6)
}

// initOf returns the time to start a call's sandbox, without the transfer of its artifact. Nodes include the transfer
// in this time, but the simulator adds it.
func (r *Record) initOf(rtt Duration) func(*RecordCall) float64 {
	link, artifact := r.links(), map[string]int64{}
	for i := range r.Functions {
		artifact[r.Functions[i].ID()] = r.Functions[i].ArtifactBytes
	}
	return func(c *RecordCall) float64 {
		if c.Start != api.SandboxNone.String() {
			return c.InitMs
		}
		return max(c.InitMs-transferMs(artifact[c.Function], link[c.place()])-float64(rtt)/1e6, c.InitMs/100)
	}
}
