package zonesched

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
)

// stage is a version that is not deployed yet. The zone starts its sandboxes while the current version serves, and
// sends them no call. They have the number that the version is expected to get, so they are warm when it arrives in the
// catalog. If another version gets the number, the nodes notice: see wire.Run.Staged.
type stage struct {
	id      string // of the deployment
	f       *function
	fast    bool      // see wire.Run.FastCheck
	discard bool      // see wire.Run.Discard
	want    int       // sandboxes
	askedAt time.Time // of the last EvStage
	beganAt time.Time
	view    zoneview.Stage
	// deployedAs is nil until the version is in the catalog. Until then, its starts change no estimate.
	deployedAs *function
}

const (
	// stageLease is how long a stage lasts after its last event. The version must reach the catalog within that time, or
	// it starts cold.
	stageLease = 30 * time.Second
	// stageSlotTimeout is how long a stage waits for a slot and memory for its first sandbox. Then it is skipped.
	stageSlotTimeout = 10 * time.Second
	// stageRetry is the pause after a node could not start a sandbox.
	stageRetry = time.Second
	// maxStages and maxTenantStages limit concurrent stages. Further ones are skipped.
	maxStages, maxTenantStages = 1024, 64
)

// Staged returns the state of the deployment id, after an EvStage for it.
func (in *Inspector) Staged(id string) zoneview.Stage {
	if s := in.prewarms.stageOf(id); s != nil {
		return s.view
	}
	return zoneview.Stage{State: zoneview.StageSkipped, Reason: "too many deployments are in progress"}
}

func (pw *prewarms) stageOf(id string) *stage {
	if i := slices.IndexFunc(pw.stages, func(s *stage) bool { return s.id == id }); i >= 0 {
		return pw.stages[i]
	}
	return nil
}

// displaced reports whether a deployed version has the stage's number: its own, or that of another deployment.
func (s *stage) displaced() bool { return s.f.h.fn != s.f }

// stage handles EvStage.
func (z *Zone) stage(now time.Time, ev *Event, out []Action) []Action {
	s := z.prewarms.stageOf(ev.ID)
	if s != nil && (len(ev.Functions) == 0 || s.view.State == zoneview.StageStarting && s.displaced()) {
		out, s = z.prewarms.dropStage(s, out), nil
	}
	if len(ev.Functions) == 0 || !z.term.Leads() {
		return out
	}
	if s == nil {
		if !z.prewarms.admits(ev.Functions[0].Tenant) {
			return out
		}
		s = z.prewarms.newStage(now, ev.ID, ev.Functions[0])
		s.fast, s.discard = ev.FastCheck, ev.Discard
		z.prewarms.stages = append(z.prewarms.stages, s)
		if home := z.peers.homeForStage(now, s.f); ev.AtHome && home != "" {
			s.view = zoneview.Stage{State: zoneview.StageSkipped, Home: home, Reason: "its home zone is " + home}
		}
	}
	if s.askedAt = now; s.view.State != zoneview.StageStarting {
		return out
	}
	return z.advanceStage(now, s, out)
}

// admits reports whether the tenant may stage one more version.
func (pw *prewarms) admits(tenant string) bool {
	own := 0
	for _, s := range pw.stages {
		if s.f.spec.Tenant == tenant {
			own++
		}
	}
	return len(pw.stages) < maxStages && own < maxTenantStages
}

// newStage gives the version the first number that no deployed or staged version has. It wants the sandboxes that the
// version asks for, or as many as the present load needs.
func (pw *prewarms) newStage(now time.Time, id string, spec api.Function) *stage {
	f := &function{
		spec: &spec, name: spec.ID(), needs: spec.Requires(), excluded: pw.fleet.excludes(&spec), staged: true,
		startTimes: newStartTimes(), newVersion: true, account: pw.fleet.accounts.of(&spec),
	}
	s := &stage{id: id, f: f, want: max(spec.MinWarm, 1), beganAt: now}
	s.view.State = zoneview.StageStarting
	f.secretError = pw.fleet.stampSecrets(&spec)
	current := pw.fleet.fns[f.name]
	if spec.Version = 1; current != nil {
		spec.Version = current.spec.Version + 1
	}
	for pw.fleet.holdingOf(spec.SandboxKey()).fn != nil {
		spec.Version++
	}
	f.key = spec.SandboxKey()
	f.h = pw.fleet.holdingOf(f.key)
	f.h.fn = f
	pw.fleet.describeVersion(f.h, &spec)
	if current != nil {
		f.inheritShare(current.h)
		s.want = max(s.want, min(current.boxes(api.MaxMinWarm), current.boxesNeeded(now)))
	}
	return s
}

// boxesNeeded is how many sandboxes f needs at its present rate, so that half of their capacity is in use.
func (f *function) boxesNeeded(now time.Time) int {
	perCall := 1 / float64(f.spec.CallsPerSandbox())
	if u := &f.h.use; u.share.n > 0 {
		perCall = max(perCall, min(u.share.v/api.WholeSlot, 1))
	}
	needed := math.Ceil(2 * f.rate(now) * f.runMs.v / 1000 * perCall)
	return int(min(needed, api.MaxMinWarm))
}

// advanceStage starts the sandboxes that are missing, as far as there is capacity, and ends the stage if it is
// complete.
func (z *Zone) advanceStage(now time.Time, s *stage, out []Action) []Action {
	z.fleet.matchProfiles(s.f) // new profiles only meet deployed functions
	z.fleet.avoidInStartCheck(s.f)
	starting := len(z.prewarms.startsOf(s))
	for ; s.view.Started+starting < s.want && !now.Before(s.f.warmAt); starting++ {
		var n *node
		out, n = z.fleet.nextToWarm(now, s.f, s.want-s.view.Started-starting, out)
		if n == nil {
			break
		}
		id := z.prewarms.add(prewarming{node: n, stage: s})
		out = z.sendPrewarm(now, s.f, n, id, out)
		run := out[len(out)-1].Run
		// The deployment gives up first, and cancels the start.
		run.Staged, run.TimeoutMs = true, (zoneview.StageTimeout + stageLease).Milliseconds()
		run.FastCheck, run.Discard = s.fast, s.discard
		if s.discard {
			s.f.h.gone = "" // the first call still counts as the version's first start
		}
	}
	switch {
	case starting > 0, s.f.h.code.ordered() > 0 && s.awaitsDownloads(now):
	case s.view.Started > 0:
		s.view.State, s.view.Reason = zoneview.StageReady, ""
	case z.term.LedFor(now) < warmDelay:
	default:
		why := s.f.lacksNode()
		if why == "" && now.Sub(s.beganAt) >= stageSlotTimeout {
			why = cmp.Or(s.view.Reason, fmt.Sprintf("no node had a free slot and memory for %v", stageSlotTimeout))
		}
		if why != "" {
			s.view.State, s.view.Reason = zoneview.StageSkipped, why
		}
	}
	return out
}

// awaitsDownloads reports whether the stage waits for further nodes. A slow store must not fail a version that starts.
func (s *stage) awaitsDownloads(now time.Time) bool {
	return s.view.Started == 0 || s.view.Started < s.want && now.Sub(s.beganAt) < zoneview.StageTimeout/2
}

// lacksNode says why no node can stage f, however long it waits. It is empty if one can.
func (f *function) lacksNode() string {
	for _, p := range f.on {
		for _, n := range p.nodes {
			if n.health.serves() && n.spec.memMB >= f.spec.MemoryMB {
				return ""
			}
		}
	}
	return cmp.Or(f.secretError, "no suitable node is live")
}

// startsOf returns the IDs of the stage's prewarms that are in progress.
func (pw *prewarms) startsOf(s *stage) (ids []string) {
	for id, p := range pw.inProgress {
		if p.stage == s {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// result handles the completion of one of the stage's prewarms; m is nil if it was lost.
func (s *stage) result(now time.Time, m *wire.Completion) {
	switch {
	case s.view.State != zoneview.StageStarting, m == nil:
	case m.Outcome == api.OutcomeOK:
		s.view.Started++
		s.view.Warning = cmp.Or(s.view.Warning, m.Message)
	case m.Outcome == api.OutcomeCrash, m.Outcome == api.OutcomeFunctionError, m.Outcome == api.OutcomeTimeout:
		s.view = zoneview.Stage{State: zoneview.StageFailed, Reason: m.Message, Node: m.Node, Output: string(m.Result)}
	default: // the node is the cause, and another attempt may succeed
		s.view.Reason, s.f.warmAt = fmt.Sprintf("node %s: %s", m.Node, m.Message), now.Add(stageRetry)
	}
}

// deployed handles the new version of f. If that was staged, its starts now count.
func (pw *prewarms) deployed(f *function, out []Action) []Action {
	f.newVersion = true
	i := slices.IndexFunc(pw.stages, func(s *stage) bool { return s.deployedAs == nil && s.describes(f) })
	if i < 0 {
		return out
	}
	s := pw.stages[i]
	s.deployedAs = f
	if !s.f.newVersion {
		f.startTimes, f.newVersion = s.f.startTimes, false
	}
	if s.f.startCPU.n > 0 {
		pw.fleet.startCPU.add(s.f.startCPU.v)
	}
	return append(out, s.f.heldSamples...)
}

// describes reports whether f has the staged code and settings. It need not have the expected number.
func (s *stage) describes(f *function) bool {
	staged := *s.f.spec
	staged.Version = f.spec.Version
	return s.f.name == f.name && staged.Fingerprint() == f.spec.Fingerprint()
}

// expireStages drops the stages whose versions were deployed, and those whose deployments are silent.
func (pw *prewarms) expireStages(now time.Time, out []Action) []Action {
	for _, s := range slices.Clone(pw.stages) {
		if now.Sub(s.askedAt) >= stageLease || s.view.State != zoneview.StageStarting && s.displaced() {
			out = pw.dropStage(s, out)
		}
	}
	return out
}

// dropStage cancels the stage's starts. Unless its version was deployed, retire then closes its sandboxes.
func (pw *prewarms) dropStage(s *stage, out []Action) []Action {
	for _, id := range pw.startsOf(s) {
		out = append(out, Action{Kind: ActCancelRun, ID: id, Node: pw.inProgress[id].node.name})
	}
	pw.releaseStage(s)
	pw.stages = slices.DeleteFunc(pw.stages, func(o *stage) bool { return o == s })
	return out
}

// reset drops all starts and stages of a deposed leader. Their deployments continue at the next one.
func (pw *prewarms) reset() {
	clear(pw.inProgress)
	for _, s := range pw.stages {
		pw.releaseStage(s)
	}
	pw.stages = nil
}

func (pw *prewarms) releaseStage(s *stage) {
	if !s.displaced() {
		s.f.h.fn = nil
		pw.fleet.release(s.f.h)
	}
}
