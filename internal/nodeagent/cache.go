package nodeagent

import (
	"cmp"
	"container/list"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// object is an input that is cached, or being fetched.
type object struct {
	key     string
	bytes   int64
	present bool
	pins    int // calls that use it; while there are any, it is not evicted
	waiting []*run
	lruElem *list.Element // in Node.used
	// Of entries of the S3 proxy: when a use last counted for popularity, and until when it is evicted last.
	countedAt, keepUntil time.Time
}

// mark is what the object adds to Node.objectSum.
func (o *object) mark() uint64 {
	if o.bytes < api.LocalityBytes {
		return 0
	}
	return api.ObjectMark(api.Hash(o.key), o.bytes)
}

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

// sandboxState is one sandbox: starting, busy, or warm and idle.
type sandboxState struct {
	id uint64
	// tag is the zone's name for it: its id, unless a dispatch has chosen another. tagged: a dispatch with a tag has
	// run in it.
	tag         uint32
	tagged      bool
	fnKey       string
	digest      string
	model       string // its canonical name, if the sandbox is a loaded model
	staged      uint64 // the fingerprint of its function until that is known to be deployed, see settleStaged
	memMB       int    // as declared by its function
	peakMB      int    // charged while it is busy; 0: memMB
	use         use
	begun       bool          // ActStart was sent
	starting    *api.Function // from then until it is up, even if its calls have left
	up          bool
	warmShare   int // of the dispatch that started it
	runs        []*run
	concurrency int    // how many calls it takes at once
	after       []*run // completed calls that the function still works on
	// streams counts its open streams, and idleConns those of them that have no slot. connLoad is the share of a slot
	// that these use together, or nil. strict: its owner has set its concurrency, so they count against it.
	streams, idleConns int
	connLoad           *run
	strict             bool
	single             bool      // no second one of its version starts, however much CPU its calls need
	retired            time.Time // since when its version can no longer be called
	idleAt             time.Time
	minWarm            bool // its function has MinWarm
	nested             int  // how many nested calls it waits for
}

// idle reports whether the sandbox is warm and unused.
func (s *sandboxState) idle() bool {
	return s.up && len(s.runs) == 0 && len(s.after) == 0 && s.streams == 0
}

// usable reports whether calls can be given to the sandbox. If it takes several at once, they can join its start.
func (s *sandboxState) usable() bool {
	return s.up || s.model != "" || s.concurrency > 1 && s.warmShare > 0
}

// free returns how many more calls a sandbox accepts. Its calls share one core at most, since many servers cannot use
// more: further calls start another sandbox. share is a call's CPU share, in thousandths of a core.
func (n *Node) free(s *sandboxState, share int) int {
	calls := len(s.runs) + len(s.after)
	if s.strict {
		calls += s.idleConns
	}
	if !s.usable() || calls >= s.concurrency {
		return 0
	}
	if !n.cfg.ByUse || s.single || s.model != "" {
		return s.concurrency - calls
	}
	taken := 0
	for _, r := range slices.Concat(s.runs, s.after) {
		taken += min(n.share(r.m), cmp.Or(r.m.WarmShare, api.WholeSlot)) // the call that starts it has a whole slot
	}
	if s.connLoad != nil {
		taken += s.connLoad.m.Share
	}
	fit := (api.WholeSlot - taken) / share
	if taken == 0 || taken < minLoadChange && share > api.WholeSlot/2 { // its calls only wait
		fit = max(fit, 1)
	}
	return max(0, min(fit, s.concurrency-calls))
}

// begin puts a call into a sandbox, and end takes it out again. A sandbox without keys takes a tag that is new.
func (n *Node) begin(s *sandboxState, r *run) {
	r.sb, s.runs = s, append(s.runs, r)
	tag := r.m.Tag
	if tag == 0 {
		return
	}
	if !s.tagged && !slices.ContainsFunc(n.sbs, func(o *sandboxState) bool { return o.tag == tag }) {
		s.tag = tag
	}
	s.tagged, r.tag = true, s.tag
}

func (s *sandboxState) end(r *run) {
	r.sb, s.runs = nil, slices.DeleteFunc(s.runs, func(k *run) bool { return k == r })
}

// betterThan reports whether a call that asks for tag should take s and not o, if both are free: the one with the tag,
// one that is up, or one without keys. Otherwise the one with more calls, or else the one that was used last, so that
// the others stay idle and can be evicted.
func (s *sandboxState) betterThan(o *sandboxState, tag uint32) bool {
	switch {
	case o == nil:
		return true
	case tag != 0 && (s.tag == tag || o.tag == tag):
		return s.tag == tag
	case s.up != o.up:
		return s.up
	case tag != 0 && s.tagged != o.tagged:
		return o.tagged
	}
	calls, others := len(s.runs)+s.streams, len(o.runs)+o.streams
	return calls > others || calls == others && s.idleAt.After(o.idleAt)
}

func (n *Node) tick() uint64 { n.useClock++; return n.useClock }

// claim finds a warm sandbox for r, or reserves memory for a new one. If memory is short, it evicts idle sandboxes. If
// it fails, nothing has changed.
func (n *Node) claim(now time.Time, r *run, out []Action) ([]Action, bool) {
	if n.server != nil {
		return n.claimModel(r, out)
	}
	if warm := n.warmFor(r); warm != nil {
		if warm.idle() {
			if n.busyMB()+warm.memMB > n.cfg.MemoryMB {
				return out, false
			}
			out = n.evictFor(r.m.Evict, warm, min(warm.concurrency*n.peakOf(r.m), warm.memMB)-n.chargedMB(warm), out)
		}
		r.start, r.joins = api.SandboxWarm, !warm.up
		n.begin(warm, r)
		warm.minWarm, warm.peakMB = r.m.Fn.MinWarm > 0, warm.concurrency*r.m.PeakMB
		n.artifactFor(&r.m.Fn, r.fnKey).use = n.tick()
		return out, true
	}
	sameServer := func(s *sandboxState) bool { return s.single && s.fnKey == r.fnKey && s.digest == r.m.Fn.Artifact }
	if n.busyMB()+r.m.Fn.MemoryMB > n.cfg.MemoryMB || slices.ContainsFunc(n.sbs, sameServer) {
		return out, false
	}
	out = n.evictFor(r.m.Evict, nil, n.peakOf(r.m), out)
	a := n.artifactFor(&r.m.Fn, r.fnKey)
	a.use, r.start, r.joins = n.tick(), a.startState(), false
	sb := n.newSandbox(r.fnKey)
	sb.digest, sb.memMB, sb.peakMB, sb.minWarm = r.m.Fn.Artifact, r.m.Fn.MemoryMB, r.m.PeakMB, r.m.Fn.MinWarm > 0
	sb.concurrency, sb.warmShare, sb.single = r.m.Fn.CallsPerSandbox(), r.m.WarmShare, r.m.Fn.SingleServer
	if r.m.Staged {
		sb.staged = r.m.Fn.Fingerprint()
	}
	n.begin(sb, r)
	return n.trimArtifacts(out), true
}

// warmFor returns the sandbox that should take r, or nil if r needs a new one.
func (n *Node) warmFor(r *run) *sandboxState {
	var warm *sandboxState
	for _, s := range n.sbs {
		// A prewarm always needs a new one. A version has only one artifact, unless the catalog was restored from a
		// backup.
		if !r.m.Prewarm && s.fnKey == r.fnKey && s.digest == r.m.Fn.Artifact && n.free(s, n.share(r.m)) > 0 &&
			s.betterThan(warm, r.m.Tag) {
			warm = s
		}
	}
	if warm == nil && r.m.Echo.Sandbox == api.SandboxWarm {
		warm = n.oversubscribed(r)
	}
	return warm
}

func (n *Node) newSandbox(fnKey string) *sandboxState {
	n.sbSeq++
	sb := &sandboxState{id: n.sbSeq, tag: uint32(n.sbSeq & math.MaxInt32), fnKey: fnKey}
	n.sbs, n.touched[fnKey] = append(n.sbs, sb), true
	return sb
}

// oversubscribed returns a running server that is below its concurrency limit, although its calls need more than a core
// with r; or nil. It is for calls that the zone has sent to a warm sandbox: measurements have changed since, and a
// start takes seconds.
func (n *Node) oversubscribed(r *run) *sandboxState {
	for _, s := range n.sbs {
		if s.up && s.fnKey == r.fnKey && s.digest == r.m.Fn.Artifact && len(s.runs)+len(s.after) < s.concurrency {
			return s
		}
	}
	return nil
}

// dropIdle closes the idle sandboxes of a function version, or all idle ones if the key is empty.
func (n *Node) dropIdle(fnKey string, out []Action) []Action {
	for s := n.coldestIdle(fnKey, nil); s != nil; s = n.coldestIdle(fnKey, nil) {
		out = n.dropSandbox(s, out)
	}
	return out
}

// coldestIdle returns the idle sandbox of the function that was unused for the longest time. An empty key means any
// function. It returns nil if none is idle. It skips keep.
func (n *Node) coldestIdle(fnKey string, keep *sandboxState) *sandboxState {
	var c *sandboxState
	for _, s := range n.sbs {
		if s.idle() && s != keep && (fnKey == "" || s.fnKey == fnKey) && (c == nil || s.idleAt.Before(c.idleAt)) {
			c = s
		}
	}
	return c
}

func (n *Node) sandboxByID(id uint64) *sandboxState {
	for _, s := range n.sbs {
		if s.id == id {
			return s
		}
	}
	return nil
}

func (n *Node) dropSandbox(sb *sandboxState, out []Action) []Action {
	closing := Action{Kind: ActClose, Sandbox: sb.id}
	if sb.model != "" && sb.idle() && !n.unloaded(sb) {
		closing.Key = sb.model
	}
	n.sbs = slices.DeleteFunc(n.sbs, func(s *sandboxState) bool { return s == sb })
	n.touched[sb.fnKey] = true
	for _, r := range sb.runs {
		if r.phase != phaseExec { // those that execute complete by themselves, see executed
			r.sb = nil
		}
	}
	sb.runs = nil
	for _, r := range sb.after {
		n.vacate(r)
	}
	n.vacate(sb.connLoad)
	sb.after, sb.connLoad = nil, nil
	return append(out, closing)
}

// idle keeps a sandbox warm, unless its artifact was dropped meanwhile.
func (n *Node) idle(now time.Time, sb *sandboxState, out []Action) []Action {
	if sb.model == "" && n.arts[sb.digest] == nil {
		return n.dropSandbox(sb, out)
	}
	sb.idleAt = now
	n.touched[sb.fnKey] = true
	return out
}

// expire closes sandboxes that were idle for too long, or whose function worked for too long after its result. Their
// prepared artifacts stay.
func (n *Node) expire(now time.Time, out []Action) []Action {
	for i := 0; i < len(n.sbs); {
		s := n.sbs[i]
		late := len(s.runs) == 0 && len(s.after) == 1 && s.concurrency == 1 && s.streams == 0 &&
			!now.Before(s.after[0].until())
		expired := n.cfg.KeepAlive > 0 && s.idle() && s.model == "" && now.Sub(s.idleAt) >= n.cfg.KeepAlive
		if late || expired || s.lingers(now) || n.unloaded(s) {
			out = n.dropSandbox(s, out)
			continue
		}
		i++
	}
	return out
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
		n.unlist(a, a.fnKeys[0])
		a.fnKeys = slices.Delete(a.fnKeys, 0, 1)
	}
	a.fnKeys = append(a.fnKeys, fnKey)
	n.artsOf[fnKey] = append(n.artsOf[fnKey], a)
	return a
}

// maxSharers limits the functions and versions that one artifact is reported for. If there are more,
// the latest ones count.
const maxSharers = 256

// unlist removes a from the artifacts of a function.
func (n *Node) unlist(a *artifact, fnKey string) {
	left := slices.DeleteFunc(n.artsOf[fnKey], func(x *artifact) bool { return x == a })
	if n.artsOf[fnKey] = left; len(left) == 0 {
		delete(n.artsOf, fnKey)
	}
}

func (n *Node) touch(a *artifact) {
	for _, k := range a.fnKeys {
		n.touched[k] = true
	}
}

// trimArtifacts drops the least recently used artifacts above the limit, except those in use.
func (n *Node) trimArtifacts(out []Action) []Action {
	for len(n.arts) > n.cfg.Artifacts {
		var old *artifact
		for _, d := range slices.Sorted(maps.Keys(n.arts)) {
			a := n.arts[d]
			if a.inFlight > 0 || n.artifactBusy(d) {
				continue
			}
			if old == nil || a.use < old.use {
				old = a
			}
		}
		if old == nil {
			return out
		}
		out = n.dropArtifact(old, out)
	}
	return out
}

// purge drops the artifacts of a deleted function's version, except those that other versions or functions share. It
// does nothing while they are in use: the zone repeats its message.
func (n *Node) purge(fnKey string, out []Action) []Action {
	if slices.ContainsFunc(n.sbs, func(s *sandboxState) bool { return s.fnKey == fnKey }) {
		return out
	}
	for _, a := range slices.Clone(n.artsOf[fnKey]) {
		switch {
		case len(a.fnKeys) > 1:
			a.fnKeys = slices.DeleteFunc(a.fnKeys, func(k string) bool { return k == fnKey })
			n.unlist(a, fnKey)
			n.touched[fnKey] = true
		case a.inFlight == 0 && !n.artifactBusy(a.digest):
			out = n.dropArtifact(a, out)
		}
	}
	return out
}

func (n *Node) artifactBusy(digest string) bool {
	return slices.ContainsFunc(n.sbs, func(s *sandboxState) bool { return s.digest == digest && !s.idle() })
}

func (n *Node) dropArtifact(a *artifact, out []Action) []Action {
	for i := 0; i < len(n.sbs); {
		if s := n.sbs[i]; s.digest == a.digest && len(s.runs)+len(s.after)+s.streams == 0 {
			out = n.dropSandbox(s, out)
			continue
		}
		i++
	}
	delete(n.arts, a.digest)
	for _, k := range a.fnKeys {
		n.unlist(a, k)
	}
	n.touch(a)
	return append(out, Action{Kind: ActDropArtifact, Digest: a.digest})
}

// maxObjects limits the number of cached objects, however small they are, since each is a file in the same directory.
const maxObjects = 1 << 17

// trim evicts objects while the cache exceeds its limits. Objects that running calls use stay, so the cache can
// exceed its limit while they run.
func (n *Node) trim(out []Action) []Action {
	for n.bytes > n.cfg.CacheBytes || len(n.objs) > maxObjects {
		o := n.leastUsed()
		if o == nil {
			return out
		}
		out = n.dropObject(o, out)
	}
	return out
}

// evictionSample is how many of the least recently used objects an eviction chooses from.
const evictionSample = 64

// leastUsed returns the object to evict next: the one that was used least often recently. It returns nil if all are in
// use.
func (n *Node) leastUsed() *object {
	var least *object
	var uses uint32
	for e, seen := n.used.Front(), 0; e != nil && seen < evictionSample; e = e.Next() {
		o := e.Value.(*object)
		if !o.present || o.pins > 0 {
			continue
		}
		seen++
		c := n.popular.counts[o.key]
		if n.now.Before(o.keepUntil) {
			c = math.MaxUint32
		}
		if least == nil || c < uses {
			least, uses = o, c
		}
	}
	return least
}

// newObject adds an object that will be fetched. forget removes it.
func (n *Node) newObject(in *api.Object) *object {
	o := &object{key: in.Key, bytes: in.Bytes}
	n.objs[o.key], o.lruElem = o, n.used.PushBack(o)
	n.bytes += o.bytes
	return o
}

func (n *Node) forget(o *object) {
	delete(n.objs, o.key)
	if o.present {
		n.objectSum -= o.mark()
	}
	n.used.Remove(o.lruElem)
	n.bytes -= o.bytes
	n.noteRemoved(o.key)
}

func (n *Node) dropObject(o *object, out []Action) []Action {
	n.forget(o)
	return append(out, Action{Kind: ActDropObject, Key: o.key})
}

// noteRemoved and noteAdded keep only the last change of each key: the zone handles added objects before removed ones.
func (n *Node) noteRemoved(key string) {
	n.newObjects = slices.DeleteFunc(n.newObjects, func(o api.Object) bool { return o.Key == key })
	n.evicted = append(n.evicted, key)
}

func (n *Node) noteAdded(o *object) {
	n.objectSum += o.mark()
	n.evicted = slices.DeleteFunc(n.evicted, func(k string) bool { return k == o.key })
	if o.bytes >= api.LocalityBytes {
		n.newObjects = slices.DeleteFunc(n.newObjects, func(x api.Object) bool { return x.Key == o.key })
		n.newObjects = append(n.newObjects, api.Object{Key: o.key, Bytes: o.bytes})
	}
}

// flush empties all caches, except what running calls use.
func (n *Node) flush(out []Action) []Action {
	for _, k := range slices.Sorted(maps.Keys(n.objs)) {
		if o := n.objs[k]; o.present && o.pins == 0 {
			out = n.dropObject(o, out)
		}
	}
	out = n.dropIdle("", out)
	for _, d := range slices.Sorted(maps.Keys(n.arts)) {
		a := n.arts[d]
		if a.inFlight == 0 && !n.artifactBusy(d) {
			out = n.dropArtifact(a, out)
		}
	}
	clear(n.failures)
	n.flushed++
	return n.report(out)
}

func (n *Node) functionKeys() []string {
	set := map[string]bool{}
	for k := range n.artsOf {
		set[k] = true
	}
	for _, s := range n.sbs {
		set[s.fnKey] = true
	}
	return slices.Sorted(maps.Keys(set))
}

func (n *Node) sandboxReport(now time.Time, fnKey string) wire.SandboxReport {
	r, tagged := wire.SandboxReport{Function: fnKey}, false
	for _, s := range n.sbs {
		if s.fnKey != fnKey {
			continue
		}
		if s.model != "" {
			return n.modelReport(now, s)
		}
		// To the zone, each unit of a sandbox's concurrency is a sandbox, with a share of the memory.
		r.MemoryMB, r.Share = api.ShareOf(s.memMB, s.concurrency), max(r.Share, s.use.share)
		r.HeldMB = max(r.HeldMB, api.ShareOf(s.use.heldMB, s.concurrency))
		r.PeakMB = max(r.PeakMB, api.ShareOf(s.use.peakMB, s.concurrency))
		r.Idle += n.free(s, cmp.Or(s.use.share, s.warmShare, api.WholeSlot))
		if s.idle() {
			r.IdleMs = max(r.IdleMs, now.Sub(s.idleAt).Milliseconds())
		} else {
			r.Busy += max(len(s.runs)+len(s.after), 1)
		}
		if s.up && s.concurrency > 1 {
			r.Servers++
		}
		tagged = tagged || s.tagged
	}
	for i := 0; tagged && i < len(n.sbs) && len(r.Tags) < wire.MaxTags; i++ {
		if s := n.sbs[i]; s.fnKey == fnKey && s.usable() {
			r.Tags = append(r.Tags, s.tag)
		}
	}
	for _, a := range n.artsOf[fnKey] {
		r.State = max(r.State, a.startState())
	}
	return r
}

// Objects lists the cached objects that count for locality, for a scheduler whose list differs. The most recently used
// ones come first.
func (n *Node) Objects() (l wire.Objects) {
	for e := n.used.Back(); e != nil && len(l.Keys) < wire.MaxListed; e = e.Prev() {
		if o := e.Value.(*object); o.present && o.bytes >= api.LocalityBytes {
			l.Keys, l.Bytes = append(l.Keys, api.Hash(o.key)), append(l.Bytes, o.bytes)
		}
	}
	return l
}

// withDeltas adds what changed since the last completion, so that the zone need not wait for a report.
// Each change is the full state of a function. So the next report repairs what was lost, or did not fit into the
// message.
func (n *Node) withDeltas(now time.Time, c *wire.Completion) *wire.Completion {
	cp := *c
	keys := make([]string, 0, 8) // usually on the stack
	for k := range n.touched {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	for _, k := range keys {
		cp.Sandboxes = append(cp.Sandboxes, n.sandboxReport(now, k))
	}
	n.takeObjectDeltas(&cp)
	clear(n.touched)
	return &cp
}

func (n *Node) takeObjectDeltas(to *wire.Completion) {
	to.Objects = n.newObjects[:min(len(n.newObjects), wire.MaxObjects)]
	to.Evicted = n.evicted[:min(len(n.evicted), wire.MaxObjects)]
	n.newObjects, n.evicted = nil, nil
}
