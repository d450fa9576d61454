package nodeagent

import (
	"cmp"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

type artState uint8

const (
	artNone artState = iota
	artFetching
	artFetched
	artPreparing
	artReady
)

// artifact is the state of one artifact on this node. Versions and functions can share it.
type artifact struct {
	digest  string
	bytes   int64
	state   artState
	use     uint64
	fnKeys  []string
	waiting []*run
	// attempts names the functions that it is being fetched or prepared for: one, until that fails. inFlight also
	// counts attempts that continue after another function's has succeeded.
	attempts []string
	inFlight int
}

// startState returns from where a new sandbox of the artifact starts.
func (a *artifact) startState() api.SandboxState {
	switch a.state {
	case artReady:
		return api.SandboxPrepared
	case artFetched, artPreparing:
		return api.SandboxFetched
	}
	return api.SandboxNone
}

func (n *Node) artifactFor(fn *api.Function, fnKey string) *artifact {
	a := n.arts[fn.Artifact]
	if a == nil {
		a = &artifact{digest: fn.Artifact, bytes: fn.ArtifactBytes}
		n.arts[fn.Artifact] = a
	}
	if slices.Contains(a.fnKeys, fnKey) {
		return a
	}
	if len(a.fnKeys) >= maxSharers {
		n.touched[a.fnKeys[0]] = true
		unindex(n.artsOf, a.fnKeys[0], a)
		a.fnKeys = slices.Delete(a.fnKeys, 0, 1)
	}
	a.fnKeys = append(a.fnKeys, fnKey)
	n.artsOf[fnKey] = append(n.artsOf[fnKey], a)
	return a
}

// maxSharers limits the functions and versions that one artifact is reported for. If there are more,
// the latest ones count.
const maxSharers = 256

func (n *Node) touch(a *artifact) {
	for _, k := range a.fnKeys {
		n.touched[k] = true
	}
}

// spareArtifacts is how many artifacts without a sandbox a node keeps by default.
const spareArtifacts = 64

// trimArtifacts drops the least recently used artifacts above the limit, except those in use.
func (n *Node) trimArtifacts(out []Action) []Action {
	excess := len(n.arts) - cmp.Or(n.cfg.Artifacts, len(n.pool.byArtifact)+spareArtifacts)
	if excess <= 0 {
		return out
	}
	unused := slices.DeleteFunc(slices.Collect(maps.Values(n.arts)), func(a *artifact) bool {
		return a.inFlight > 0 || n.artifactBusy(a.digest) || n.cfg.Artifacts == 0 && n.pool.byArtifact[a.digest] != nil
	})
	slices.SortFunc(unused, func(a, b *artifact) int { return cmp.Compare(a.use, b.use) }) // no two are equal
	for _, a := range unused[:min(excess, len(unused))] {
		out = n.dropArtifact(a, out)
	}
	return out
}

// purge drops the artifacts of a deleted function's version, except those that other versions or functions share. It
// does nothing while they are in use: the zone repeats its message.
func (n *Node) purge(fnKey string, out []Action) []Action {
	if len(n.pool.byFunction[fnKey]) > 0 {
		return out
	}
	for _, a := range slices.Clone(n.artsOf[fnKey]) {
		switch {
		case len(a.fnKeys) > 1:
			a.fnKeys = slices.DeleteFunc(a.fnKeys, func(k string) bool { return k == fnKey })
			unindex(n.artsOf, fnKey, a)
			n.touched[fnKey] = true
		case a.inFlight == 0 && !n.artifactBusy(a.digest):
			out = n.dropArtifact(a, out)
		}
	}
	return out
}

func (n *Node) artifactBusy(digest string) bool {
	return slices.ContainsFunc(n.pool.byArtifact[digest], func(s *sandboxState) bool { return !s.idle() })
}

func (n *Node) dropArtifact(a *artifact, out []Action) []Action {
	out = n.dropIdle(n.pool.byArtifact[a.digest], out)
	delete(n.arts, a.digest)
	for _, k := range a.fnKeys {
		unindex(n.artsOf, k, a)
	}
	n.touch(a)
	return append(out, Action{Kind: ActDropArtifact, Digest: a.digest})
}

func (n *Node) tick() uint64 { n.useClock++; return n.useClock }
