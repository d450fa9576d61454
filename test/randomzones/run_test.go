package randomzones

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
	"github.com/rubato-faas/rubato/zonesched"
)

type contender struct {
	policy string
	// maxDelay is how long the policy may choose to wait beside a free node.
	maxDelay time.Duration
	// binds: it leaves a call in the queue of its node, and does not look at the others again.
	binds      bool
	usesForest bool
	// slotFactor multiplies the slots of a zone's nodes, but not their cores and memory; 0 means 1.
	slotFactor float64
}

func (c contender) name() string {
	if c.slotFactor > 0 {
		return fmt.Sprintf("%s, %gx slots", c.policy, c.slotFactor)
	}
	return c.policy
}

// yaml returns the scenario file with which c runs w.
func (c contender) yaml(w workload) string {
	if z, isZone := w.(*zone); isZone {
		resized := *z
		resized.slotFactor = c.slotFactor
		w = &resized
	}
	return w.yaml(!c.usesForest)
}

var (
	rubato = contender{policy: "rubato", maxDelay: time.Minute, usesForest: true}
	rivals = []contender{
		{policy: "metronome", maxDelay: 2 * time.Second, usesForest: true},
		{policy: "fixed-delay=100ms", maxDelay: 200 * time.Millisecond}, // once for each level of locality
		{policy: "fixed-delay=2s", maxDelay: 4 * time.Second},
		{policy: "cidre", maxDelay: api.MaxTimeout}, // it waits for the start that it has begun
		{policy: "ch-bl", binds: true},
		{policy: "hiku"},
	}
	// moreSlots are further rivals in mixed zones. Like express calls, they let the kernel divide the cores.
	moreSlots = []contender{{policy: "least-loaded", slotFactor: 2}, {policy: "least-loaded", slotFactor: 4}}
)

// outcome is the result of one run.
type outcome struct {
	MeanMs float64 // of the calls that have succeeded
	Lost   float64 // the share of the others
	// Classes has the results by function or "function/route".
	Classes map[string]served

	// Only this build reports these.
	stranding
	failed    float64
	linkBytes int64
}

// score is the mean latency in ms. By default, a lost call counts as 30 s, or as 100 runs if that is more: otherwise it
// would pay to reject long calls.
func (z *zone) score(o outcome) float64 {
	run := sum(z.groups, func(g *group) float64 { return g.share * g.run })
	return o.MeanMs*(1-o.Lost) + 1000*cmp.Or(z.failureCost, max(30, 100*run))*o.Lost
}

// workload is a zone or a fleet.
type workload interface {
	yaml(tinyForest bool) string
}

// build simulates a workload with one build of the scheduler.
type build func(ctx context.Context, z workload, c contender, seed uint64) (outcome, error)

func configOf(z workload, c contender, seed uint64) (sim.Config, error) {
	s, err := scenario.Read(strings.NewReader(c.yaml(z)))
	if err != nil {
		return sim.Config{}, err
	}
	policy, err := scenario.ParsePolicy(c.policy)
	if err != nil {
		return sim.Config{}, err
	}
	return s.Config(policy, seed)
}

// thisBuild also checks the run's invariants and its waits.
func thisBuild(ctx context.Context, z workload, c contender, seed uint64) (outcome, error) {
	cfg, err := configOf(z, c, seed)
	if err != nil {
		return outcome{}, err
	}
	w, err := sim.New(cfg)
	if err != nil {
		return outcome{}, err
	}
	end, check := cfg.Streams[0].Until, idleCheck{contender: c}
	between := checkStranding(w, &cfg)
	if len(cfg.Zones) > 1 { // the check of idle nodes is for single zones
		between.run(end)
		between.drain(ctx, end+api.MaxTimeout+time.Minute)
	}
	for w.Now() < end {
		w.Run(min(w.Now()+zonesched.TickInterval, end))
		if err := check.observe(w.Now(), w.IdleWaits(0)); err != nil {
			return outcome{}, err
		}
	}
	if err := w.Drain(ctx, end+api.MaxTimeout+time.Minute); err != nil {
		return outcome{}, err
	}
	if v := w.Violation(); v != "" {
		return outcome{}, errors.New("broken invariant: " + v)
	}
	all := sim.Total(w.FunctionStats())
	whole := servedOf(&all)
	return outcome{
		MeanMs: whole.MeanMs, Lost: whole.lost(), Classes: classesOf(w, &cfg),
		stranding: between.stranding, failed: whole.Calls - whole.Succeeded, linkBytes: w.LinkBytes(),
	}, nil
}

// idleCheck finds calls that wait beside an idle node for longer than their policy wants. The rivals share the zone's
// accounting, so an error in that would slow them all alike, and leave the ratios unchanged.
type idleCheck struct {
	contender
	since map[[2]string]time.Duration // by call and node
}

// idleTolerance covers the reports, ticks and timers that may be needed to notice an idle node.
const idleTolerance = 1500 * time.Millisecond

var errIdle = errors.New("a call waits beside an idle node")

func (ic *idleCheck) observe(now time.Duration, waits []zonesched.IdleWait) error {
	earlier := ic.since
	ic.since = map[[2]string]time.Duration{}
	for _, w := range waits {
		isWanted := w.IsChosen && w.Waited <= ic.maxDelay
		if isWanted || ic.binds {
			continue
		}
		pair := [2]string{w.Call, w.Node}
		since, isKnown := earlier[pair]
		if !isKnown {
			since = now
		}
		if now-since > idleTolerance {
			return fmt.Errorf("%w at %v: %+v", errIdle, now, w)
		}
		ic.since[pair] = since
	}
	return nil
}

var errOtherBuild = errors.New("the other build cannot run it")

// otherBuild runs the program "rubato" at a path. It caches the results below a directory.
func otherBuild(program, cache string) (build, error) {
	binary, err := os.ReadFile(program)
	if err != nil {
		return nil, err
	}
	cache = filepath.Join(cache, api.SHA256(binary))
	overbooksGPUs := bytes.Contains(binary, []byte(`yaml:"limit_accelerator"`)) // Only for 0.11.0.
	return func(ctx context.Context, z workload, c contender, seed uint64) (o outcome, _ error) {
		text := c.yaml(z)
		if overbooksGPUs {
			text = strings.ReplaceAll(text, "accelerator: gpu}", "accelerator: gpu, limit_accelerator: true}")
		}
		file := filepath.Join(cache, api.SHA256(fmt.Append(nil, "classes", text, c.policy, seed)))
		if cached, err := os.ReadFile(file); err == nil && json.Unmarshal(cached, &o) == nil {
			return o, nil
		}
		if err := os.WriteFile(file+".yaml", []byte(text), 0o600); err != nil {
			return o, err
		}
		cmd := exec.CommandContext(ctx, program, "sim", "compare", file+".yaml", "--policies", c.policy,
			"--seed", fmt.Sprint(seed), "--seeds", "1", "-o", "json")
		stderr := &strings.Builder{}
		cmd.Stderr = stderr
		out, err := cmd.Output()
		var all struct{ Results []scenario.Result }
		if err != nil || json.Unmarshal(out, &all) != nil || len(all.Results) == 0 {
			return o, fmt.Errorf("%w: %s", errOtherBuild, strings.TrimSpace(stderr.String()))
		}
		row := all.Results[0].Rows[0]
		o = outcome{
			MeanMs: row.MeanMs, Lost: 1 - float64(row.Succeeded)/float64(row.Calls),
			Classes: classesOfRows(all.Results[0].Rows),
		}
		encoded, err := json.Marshal(o)
		return o, errors.Join(err, os.WriteFile(file, encoded, 0o600))
	}, os.MkdirAll(cache, 0o700)
}
