package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"
)

// EdgeOptions configure Edge.
type EdgeOptions struct {
	Only      []string // of EdgeScenes; empty means all without HasSmallSites
	Binary    string   // the daemons of ManyScene; this program if empty
	Functions string   // see Testbed.Functions
	// Duration is the measured time of each run, after WarmUp.
	WarmUp, Duration time.Duration
	Seed             uint64
	Seeds            int
	Progress         Progress
}

// DefaultEdgeOptions returns options for about 80 s per scene.
func DefaultEdgeOptions() EdgeOptions {
	return EdgeOptions{WarmUp: 30 * time.Second, Duration: 40 * time.Second, Seed: 1, Seeds: 1, Progress: NoProgress}
}

// EdgeResult is the document that `rubato bench edge -o json` prints.
type EdgeResult struct {
	Report
	Scenes []EdgeComparison `json:"scenes"`
}

// EdgeComparison is the outcome of one scene.
type EdgeComparison struct {
	Name       string      `json:"name"`
	About      string      `json:"about"`
	Contenders []Contender `json:"contenders"`
	// HubShare is the share of Rubato's calls that ran at the hub.
	HubShare float64 `json:"hub_share"`
	// LinkMB is all traffic on the links of each contender, including the warm-up.
	LinkMB []float64 `json:"link_mb"`
	// Differences compare Rubato with the choice by hand, and with the better single side.
	Differences []EdgeDifference `json:"differences"`
}

// EdgeDifference is Rubato's mean divided by a rival's, minus 1, with its 95 % interval.
type EdgeDifference struct {
	Rival      string  `json:"rival"`
	Difference float64 `json:"difference"`
	Low        float64 `json:"low"`
	High       float64 `json:"high"`
}

// Edge compares Rubato's choice between an edge site and its hub with fixed choices, on links that are slow, fade or
// are cut.
func Edge(ctx context.Context, o EdgeOptions) (*EdgeResult, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	r := &EdgeResult{Bench: "edge", Env: Environment()}
	scenes := slices.DeleteFunc(edgeScenes(), func(s edgeScene) bool {
		return (len(o.Only) > 0 || HasSmallSites(s.name)) && !slices.Contains(o.Only, s.name)
	})
	for i, s := range scenes {
		calls, linkMB := make([][]Call, len(s.contenders())), make([]float64, len(s.contenders()))
		for k := range o.Seeds {
			const steps = 1000 // of the progress bar, for each run
			got, err := o.runOnce(ctx, &s, o.Seed+uint64(k), func(x float64) {
				o.Progress((i*o.Seeds+k)*steps+int(x*steps), len(scenes)*o.Seeds*steps, s.name)
			})
			if err != nil {
				return nil, fmt.Errorf("bench edge (%s): %w", s.name, err)
			}
			if got.cpu.Share() > MaxHostCPU {
				r.Note("NOT VALID: the machine's cores were %.0f %% busy during %s.", 100*got.cpu.Share(), s.name)
			}
			for c := range calls {
				calls[c] = append(calls[c], got.calls[c]...)
				linkMB[c] += got.linkMB[c]
			}
		}
		r.add(&s, calls, linkMB)
	}
	r.Note("Bars are mean latencies, including failed calls. A side with over 1 %% of failures is not the better one.")
	if HasSmallSites(scenes[0].name) {
		return r, nil
	}
	r.Note("By hand, large bodies stay at the site, and all calls do from %v after an outage begins "+
		"until %[1]v after it ends.",
		byHandLag)
	return r, nil
}

func (o *EdgeOptions) runOnce(ctx context.Context, s *edgeScene, seed uint64, progress func(float64)) (edgeRun, error) {
	if s.name == LateScene {
		return o.runLate(ctx, seed, progress)
	}
	if s.name == ManyScene {
		t := manyTrial{EdgeOptions: o, progress: progress}
		return t.run(ctx, seed)
	}
	t := edgeTrial{scene: *s, functions: o.Functions, log: slog.New(slog.DiscardHandler), progress: progress}
	return t.run(ctx, seed, o.WarmUp, o.Duration)
}

func (r *EdgeResult) add(s *edgeScene, calls [][]Call, linkMB []float64) {
	names := s.contenders()
	c := EdgeComparison{Name: s.name, About: s.about, LinkMB: linkMB}
	for i, name := range names {
		c.Contenders = append(c.Contenders, contender(name, calls[i]))
		key := s.name + "." + strings.ReplaceAll(name, " ", "_")
		r.Add(key+".mean", c.Contenders[i].MeanMs, "ms")
		r.Add(key+".failed", float64(c.Contenders[i].Failed), "calls")
		if k := slices.IndexFunc(calls[i], func(x Call) bool { return !x.OK }); k >= 0 {
			r.Note("First failure of %s in %s: %s", name, s.name, failureOf(&calls[i][k]))
		}
	}
	own := calls[slices.Index(names, ours)]
	for i := range own {
		if strings.HasPrefix(own[i].node, hubZone) {
			c.HubShare += 1 / float64(len(own))
		}
	}
	side := slices.Index(names, edgeOnly)
	if hub := slices.Index(names, hubOnly); c.Contenders[hub].succeeded() &&
		c.Contenders[hub].MeanMs < c.Contenders[side].MeanMs {
		side = hub
	}
	for _, rival := range []int{slices.Index(names, byHand), slices.Index(names, noSharing), side} {
		if rival >= 0 && len(own) >= batches {
			d, half := difference(own, calls[rival])
			c.Differences = append(c.Differences, EdgeDifference{names[rival], d, d - half, d + half})
		}
	}
	r.Scenes = append(r.Scenes, c)
}

// failureOf returns the gateway's message about a failed call, or else all that is known.
func failureOf(c *Call) string {
	var body struct{ Message string }
	if json.NewDecoder(strings.NewReader(c.Body)).Decode(&body) != nil || body.Message == "" {
		return c.Body
	}
	return body.Message
}

// WriteText draws a chart of each scene.
func (r *EdgeResult) WriteText(w io.Writer) error {
	out := bufio.NewWriter(w) // Flush returns the first error
	percent := func(share float64) int { return int(math.Round(100 * share)) }
	for _, s := range r.Scenes {
		chart := Comparison{Name: s.Name, About: s.About, Contenders: s.Contenders}
		chart.writeChart(out, showAll)
		fmt.Fprintf(out, "  => Rubato ran %d %% of the calls at the hub\n", percent(s.HubShare))
		for _, d := range s.Differences {
			fmt.Fprintf(out, "     %+d %% against %s (95 %% interval: %+d to %+d %%)\n", percent(d.Difference), d.Rival,
				percent(d.Low), percent(d.High))
		}
		var traffic []string
		for i, mb := range s.LinkMB {
			traffic = append(traffic, fmt.Sprintf("%s %.2f", s.Contenders[i].Name, mb))
		}
		fmt.Fprintf(out, "     MB on links, with the warm-up: %s\n\n", strings.Join(traffic, ", "))
	}
	fmt.Fprintln(out, strings.Join(r.Notes, "\n"))
	return out.Flush()
}
