package nodeagent

import (
	"slices"
	"time"
)

// A fetch continues after its callers have left, since their retries need the same input. But on a full link, each
// further fetch slows all others down, until none completes before its caller leaves. So while abandoned fetches are in
// progress, new ones of similar or larger size are deferred. The newest of these begins first, and one whose callers
// have left too never begins. A tenant defers only its own fetches, since the link may be idle and the source slow.
const (
	// maxAbandoned is the number of abandoned fetches from which others are deferred.
	maxAbandoned = 2
	// similarSize: an abandoned fetch of over so many times the size defers nothing, since sharing the link is faster.
	similarSize = 4
	// resumedPerFetch is how many deferred fetches begin when another one completes.
	resumedPerFetch = 2
	// defersFor is the age from which a fetch defers nothing: it may have stalled at its source, on an idle link.
	defersFor = 10 * time.Second
)

// fetches are the inputs that are not present yet, in order of arrival.
type fetches struct{ running, deferred []*object }

// defers reports whether the fetch of o must wait.
func (f *fetches) defers(now time.Time, o *object) bool {
	abandoned := 0
	for _, other := range f.running {
		competes := other.tenant == o.tenant && other.bytes <= similarSize*o.bytes
		if other.pins == 0 && competes && now.Sub(other.fetchAt) < defersFor {
			abandoned++
		}
	}
	return abandoned >= maxAbandoned
}

// fetch begins or defers the fetch of an input of r.
func (n *Node) fetch(o *object, r *run, out []Action) []Action {
	o.tenant = r.m.Fn.Tenant
	if n.fetches.defers(n.now, o) {
		n.fetches.deferred = append(n.fetches.deferred, o)
		n.bytes -= o.bytes // it must not evict anything yet
		return out
	}
	o.fetchAt = n.now
	n.fetches.running = append(n.fetches.running, o)
	out = n.announce(n.trim(out)) // otherwise calls would come for evicted objects until this one completes
	return append(out, Action{Kind: ActFetch, Key: o.key, Bytes: o.bytes, Run: r.m})
}

// resumeFetches is called when the fetch of done has completed, and with nil at each tick.
func (n *Node) resumeFetches(done *object, out []Action) []Action {
	f := &n.fetches
	f.running = slices.DeleteFunc(f.running, func(o *object) bool { return o == done })
	left := resumedPerFetch
	for i := len(f.deferred) - 1; i >= 0 && left > 0; i-- {
		if o := f.deferred[i]; !f.defers(n.now, o) {
			n.undefer(i)
			out = n.fetch(o, o.waiting[len(o.waiting)-1], out)
			left--
		}
	}
	return out
}

// unpin is called when a call no longer needs o.
func (n *Node) unpin(o *object) {
	o.pins--
	if i := slices.Index(n.fetches.deferred, o); i >= 0 && o.pins == 0 {
		n.undefer(i)
		n.forget(o)
	}
}

func (n *Node) undefer(i int) {
	n.bytes += n.fetches.deferred[i].bytes
	n.fetches.deferred = slices.Delete(n.fetches.deferred, i, i+1)
}
