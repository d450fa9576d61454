package nodeagent

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// A node does not measure its GPU. It learns what has gone wrong there from CUDA's messages in a function's errors.
var (
	cudaOutOfMemory = regexp.MustCompile(`(?i)cuda.{0,30}out.of.memory`)
	// cudaStickyError matches the errors after which every CUDA call of the process fails.
	cudaStickyError = regexp.MustCompile(`(?i)cuda.{0,30}(device-side assert|illegal (memory access|instruction)|` +
		`misaligned address|unspecified launch failure)`)
)

// maxErrorScan is how much of a handler's error is searched for those messages, since that delays the node's loop.
const maxErrorScan = 4 << 10

// failedWith reports whether the function has failed with this message, in its error or in a start's last output.
func (ev *Event) failedWith(message *regexp.Regexp) bool {
	if ev.Code != api.CodeFunction {
		return false
	}
	result := ev.Result
	if ev.Kind == EvExecuted {
		result = result[:min(len(result), maxErrorScan)]
	}
	return message.MatchString(ev.Err) || message.Match(result)
}

// A function that has not started since its last eviction pauses its evictions. Otherwise a model that never fits would
// empty the GPU with each call. The first pause is short, since another start may just have taken the freed memory.
// Each further one is four times as long.
const minGPUPause, maxGPUPause = 10 * time.Second, 10 * time.Minute

// gpuEvictions has the last eviction by each function that has not started since, by its fingerprint. So a changed
// function may evict at once.
type gpuEvictions map[uint64]gpuEviction

type gpuEviction struct {
	at    time.Time
	pause time.Duration
}

func (all gpuEvictions) expire(now time.Time) {
	maps.DeleteFunc(all, func(_ uint64, e gpuEviction) bool { return now.Sub(e.at) >= 2*maxGPUPause })
}

// lastGPURound bounds how long calls wait for later copies, of which a steady load always starts another. When a
// version's oldest start runs out of memory, the copies that are starting then form round 1, since one of them may hold
// the memory. Those that begin afterwards form round 2. If their oldest fails too, the waiting calls fail.
const lastGPURound = 2

// startedOnFullGPU handles a start that has run out of GPU memory.
func (n *Node) startedOnFullGPU(now time.Time, sb *sandboxState, ev *Event, out []Action) []Action {
	copies := slices.DeleteFunc(n.copies(sb.fnKey, sb.digest), func(s *sandboxState) bool { return s == sb })
	// Later starts would probably fail too, and under a steady load there is always one.
	isAhead := func(s *sandboxState) bool { return s.up || s.id < sb.id || slices.ContainsFunc(s.runs, hasEvicted) }
	if slices.ContainsFunc(copies, isAhead) { // a further copy is worth no eviction, and the version is not broken
		return n.queueCalls(now, sb, ev, out)
	}
	if victim := n.gpuVictim(now, sb); victim != nil {
		return n.restartInPlaceOf(now, sb, victim, out)
	}
	if len(copies) > 0 && sb.gpuRound < lastGPURound { // one of the later copies may have got the memory
		for _, s := range copies {
			s.gpuRound = cmp.Or(s.gpuRound, sb.gpuRound+1)
		}
		return n.queueCalls(now, sb, ev, out)
	}
	runs := slices.Clone(sb.runs)
	if slices.ContainsFunc(runs, (*run).isAwaited) { // otherwise each queued call would repeat this start
		runs = n.waitingFor(sb)
	}
	return n.startFailed(now, sb, runs, ev, out)
}

// copies returns the sandboxes of a version that a call can wait for. A draining one counts, since it frees its memory.
func (n *Node) copies(fnKey, digest string) []*sandboxState {
	return slices.DeleteFunc(slices.Clone(n.pool.byFunction[fnKey]), func(s *sandboxState) bool {
		return !s.begun || s.discard || s.digest != digest
	})
}

// waitingFor returns the calls of sb, and the queued calls of its version.
func (n *Node) waitingFor(sb *sandboxState) []*run {
	runs := slices.Clone(sb.runs)
	for _, r := range n.order {
		if r.phase == phaseQueued && r.fnKey == sb.fnKey && r.m.Fn.Artifact == sb.digest {
			runs = append(runs, r)
		}
	}
	return runs
}

// queueCalls lets the calls of sb, whose start has failed, wait for another sandbox. They lend their slots meanwhile.
func (n *Node) queueCalls(now time.Time, sb *sandboxState, ev *Event, out []Action) []Action {
	runs := slices.Clone(sb.runs)
	out = n.dropSandbox(sb, out)
	for _, r := range runs {
		switch {
		case r.m.Prewarm:
			out = n.end(now, r, ev.Outcome, ev.Code, ev.Err, out)
		case r.phase == phaseStart: // the others get a sandbox when they have their inputs
			r.phase = phaseQueued
			r.lent = true
			r.gpuFull = true
		}
	}
	return n.report(out)
}

// resumeQueued gives free sandboxes to the queued calls, oldest first. If a version has lost all its sandboxes, its
// oldest call starts one. A call takes its slot back even if the node is full, as after a nested call.
func (n *Node) resumeQueued(now time.Time, out []Action) []Action {
	isQueued := func(r *run) bool { return r.phase == phaseQueued }
	if n.cfg.Accelerator == "" || !slices.ContainsFunc(n.order, isQueued) {
		return out
	}
	for _, r := range slices.Clone(n.order) {
		if !isQueued(r) {
			continue
		}
		if n.warmFor(r) != nil || len(n.copies(r.fnKey, r.m.Fn.Artifact)) == 0 {
			r.phase = phaseStart
			r.lent = false
			out = n.report(n.claimAgain(now, r, out))
		}
	}
	return out
}

func hasEvicted(r *run) bool { return r.evicted }

// isAwaited reports whether r is a call or the check of a deployment, and no other prewarm.
func (r *run) isAwaited() bool {
	return !r.m.Prewarm || r.m.Staged
}

// gpuVictim returns the sandbox to evict so that the failed start of sb can be retried, or nil.
func (n *Node) gpuVictim(now time.Time, sb *sandboxState) *sandboxState {
	last := n.gpuEvictions[sb.starting.Fingerprint()]
	isPaused := now.Sub(last.at) < last.pause && !slices.ContainsFunc(n.waitingFor(sb), hasEvicted)
	if isPaused || !slices.ContainsFunc(sb.runs, (*run).isAwaited) {
		return nil
	}
	candidates := slices.DeleteFunc(slices.Clone(n.pool.all), func(s *sandboxState) bool {
		isInUse := now.Sub(s.idleAt) < minIdleToRelieve || now.Before(s.worksUntil)
		isPinned := s.minWarm && s.gpuOwner != sb.gpuOwner
		return s.gpuOwner == "" || s.single || isInUse || isPinned
	})
	return longestIdle(candidates, nil)
}

// restartInPlaceOf evicts victim, and finds new sandboxes for the calls of sb, whose start has failed.
func (n *Node) restartInPlaceOf(now time.Time, sb, victim *sandboxState, out []Action) []Action {
	runs := slices.Clone(sb.runs)
	fingerprint := sb.starting.Fingerprint()
	pause := n.gpuEvictions[fingerprint].pause
	if !slices.ContainsFunc(n.waitingFor(sb), hasEvicted) {
		pause = min(max(4*pause, minGPUPause), maxGPUPause)
	}
	n.gpuEvictions[fingerprint] = gpuEviction{now, pause}
	out = n.evict(victim, out)
	out = n.dropSandbox(sb, out)
	for _, r := range runs {
		r.evicted = true
		r.gpuFull = true
		if r.phase == phaseStart { // the others get a sandbox when they have their inputs
			out = n.reclaim(now, r, out)
		}
	}
	return n.report(out)
}

// drainAfterCUDAError replaces a sandbox that can no longer use its GPU. Such a sandbox is as lost as a crashed one, so
// the limits on replacements do not apply.
func (s *sandboxState) drainAfterCUDAError(ev *Event) {
	isExempt := s.gpuOwner == "" || s.single || s.health.exempt
	if !isExempt && ev.failedWith(cudaStickyError) {
		s.health.draining = true
	}
}
