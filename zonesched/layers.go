package zonesched

import (
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// layers are what a function has beside its artifact, see api.Layer. Nodes do not report them, since they come and go
// with artifacts: a node has the layers of each version whose artifact it has.
type layers struct {
	list  uint64 // hash of their digests; 0 for none
	bytes int64
	// each is set for container images. A node unpacks each of their layers once, but other layers once for each list.
	each []layer
}

type layer struct {
	digest uint64
	bytes  int64
}

func layersOf(f *api.Function) (l layers) {
	var digests []string
	for i := range f.Layers {
		digests = append(digests, f.Layers[i].Artifact)
		l.bytes += f.Layers[i].Bytes
		if f.Package == api.PackageImage {
			l.each = append(l.each, layer{api.Hash(f.Layers[i].Artifact), f.Layers[i].Bytes})
		}
	}
	l.list = api.Hash(strings.Join(digests, " "))
	return l
}

// layerMsPerMB is how long a node takes to unpack a MB of a zip: 30 to 70 ms of a core were measured for libraries. It
// need not be exact, since it only makes nodes with the layers cheaper than others.
const layerMsPerMB = 40

// layersMs is how long n needs to fetch and unpack the layers of h; 0 if it has them.
func (n *node) layersMs(h *holding) float64 {
	bytes := n.lacksLayers(h)
	return n.spec.transferMs(bytes) + layerMsPerMB*float64(bytes)/1e6
}

// lacksLayers returns their size.
func (n *node) lacksLayers(h *holding) int64 {
	if h.layers.list == 0 || n.hasFetched(h.layers.list) {
		return 0
	}
	bytes := h.layers.bytes
	for _, l := range h.layers.each {
		if n.hasFetched(l.digest) {
			bytes -= l.bytes
		}
	}
	return bytes
}
