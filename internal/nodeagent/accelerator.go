package nodeagent

import (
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

// failedWith reports whether the function has failed with this message, in its error or in a start's last output.
func (ev *Event) failedWith(message *regexp.Regexp) bool {
	if ev.Code != api.CodeFunction {
		return false
	}
	return message.MatchString(ev.Err) || message.Match(ev.Result)
}

// gpuEvictionPause is how long a function evicts nothing more if it has not started since its last eviction. Otherwise
// a model that never fits would empty the GPU with each call.
const gpuEvictionPause = 10 * time.Minute

// gpuEvictions has the last eviction by each function that has not started since, by its fingerprint. So a changed
// function may evict at once.
type gpuEvictions map[uint64]time.Time

func (all gpuEvictions) expire(now time.Time) {
	maps.DeleteFunc(all, func(_ uint64, at time.Time) bool { return now.Sub(at) >= gpuEvictionPause })
}

// gpuVictim returns the sandbox to evict so that the failed start of sb can be retried, or nil. Only a waiting call or
// the check of a deployment is worth an eviction, and no other prewarm.
func (n *Node) gpuVictim(now time.Time, sb *sandboxState, ev *Event) *sandboxState {
	if sb.gpuOwner == "" || sb.starting == nil || !ev.failedWith(cudaOutOfMemory) {
		return nil
	}
	_, paused := n.gpuEvictions[sb.starting.Fingerprint()]
	mayEvict := func(r *run) bool {
		isAwaited := !r.m.Prewarm || r.m.Staged
		return isAwaited && (!paused || r.evicted)
	}
	if !slices.ContainsFunc(sb.runs, mayEvict) {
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
	n.gpuEvictions[sb.starting.Fingerprint()] = now
	runs := slices.Clone(sb.runs)
	out = n.evict(victim, out)
	out = n.dropSandbox(sb, out)
	for _, r := range runs {
		r.evicted = true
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
