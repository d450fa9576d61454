package experiments

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

const tinyPlan = `
first_seed: 1001
seeds: 2
tuned_on: seeds 1-1000
policies: [rubato, least-loaded, averages, oracle]
short: {first_seed: 1, seeds: 1, policies: [rubato, least-loaded], experiments: [tiny]}
experiments:
  - {name: tiny, title: small calls, question: "Does it run?", scenario: tiny.yaml, loads: [.3, .6],
     policies: [fixed-delay=20ms]}
`

const tinyScenario = `
name: tiny
about: one function on two nodes
duration: 4s
warmup: 1s
functions:
  - {name: f, memory_mb: 128, run: 10ms, spread: .2, deadline: 1s, calls: {per_s: 50},
     routes: [{name: a}, {name: b, run: 1ms}]}
zones:
  - {name: z, nodes: [{class: a, count: 2, slots: 2, cores: 2, memory_mb: 1024, cache: 10MB}]}
`

func tiny(t *testing.T) (*Plan, *scenario.Scenario) {
	t.Helper()
	p, err := ReadPlan(strings.NewReader(tinyPlan))
	if err != nil {
		t.Fatal(err)
	}
	s, err := scenario.Read(strings.NewReader(tinyScenario))
	if err != nil {
		t.Fatal(err)
	}
	return p, s
}

// file is a figure in memory.
type file struct{ bytes.Buffer }

func (*file) Close() error { return nil }

func TestPagesAndFigures(t *testing.T) {
	p, s := tiny(t)
	r := Results{Experiment: &p.Experiments[0], Scene: s}
	for _, load := range r.Loads {
		c, err := RunCell(t.Context(), s, p, r.Experiment, load, nil)
		if err != nil {
			t.Fatal(err)
		}
		kept, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		var again Cell // as from the cache
		if err := json.Unmarshal(kept, &again); err != nil {
			t.Fatal(err)
		}
		r.Cells = append(r.Cells, again)
	}
	p.S3 = "s3"
	var page, summary bytes.Buffer
	if err := errors.Join(WriteWorkloads(&page, p, []Results{r}), WriteSummary(&summary, p, []Results{r})); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"# Small calls\n\nDoes it run?", "seeds 1001-1002",
		"| policy | load 0.3 | load 0.6 | cold starts at 0.6 | prewarms at 0.6 | missed deadlines at 0.6 |\n",
		"\n|---|---|---|---|---|---|\n",
		"\n| **rubato** | ", "\n| fixed-delay=20ms | ", "(`oracle`)", "\n| 0.3 | f/b | rubato | "} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page lacks %q:\n%s", want, &page)
		}
	}
	for _, want := range []string{"20 runs, seeds 1001-1002.", "tuned on seeds 1-1000.",
		"\n| [Small calls](workloads.md#small-calls) | ", "## Effect of the forest",
		"## Other experiments\n\n- [Functions that read from S3]"} {
		if !strings.Contains(summary.String(), want) {
			t.Errorf("the summary lacks %q:\n%s", want, &summary)
		}
	}
	figures := map[string]*file{}
	create := func(name string) (io.WriteCloser, error) { figures[name] = &file{}; return figures[name], nil }
	if err := PlotSummary([]Results{r}, create); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"gains.svg", "forest.svg"} {
		if f := figures[name]; f == nil || f.Len() < 1000 {
			t.Errorf("%s was not drawn", name)
		}
	}
}

// An experiment's duration, warm-up and uses reach its world, and leave the scenario as it is.
func TestAnExperimentChangesItsWorld(t *testing.T) {
	p, s := tiny(t)
	e := p.Experiments[0]
	e.Duration, e.Warmup, e.Uses = 2*s.Duration, s.Duration, scenario.Uses{Held: .1, Peak: .2}
	w, err := e.World(s)
	if err != nil {
		t.Fatal(err)
	}
	if w.Duration != 2*s.Duration || w.Warmup != s.Duration || w.Uses.Peak != .2 || !w.Zones[0].Nodes[0].ByUse {
		t.Errorf("runs for %v, %v of them not counted; functions use %+v", time.Duration(w.Duration),
			time.Duration(w.Warmup), w.Uses)
	}
	if s.Zones[0].Nodes[0].ByUse {
		t.Error("the scenario has changed, too")
	}
}

// The plan's accounting reaches all experiments but the declared ones, and those stay out of the summary's figures.
func TestTheSummaryRestsOnUsageBasedAccounting(t *testing.T) {
	_, s := tiny(t)
	p, err := ReadPlan(strings.NewReader("uses: {held: .3, peak: .5}" + tinyPlan +
		"  - {name: off, title: no accounting, question: q, scenario: tiny.yaml, loads: [.6], declared: true}"))
	if err != nil {
		t.Fatal(err)
	}
	var all []Results
	for i := range p.Experiments {
		e := &p.Experiments[i]
		if w, err := e.World(s); err != nil || w.Zones[0].Nodes[0].ByUse == e.Declared {
			t.Errorf("%s has the wrong accounting, or %v", e.Name, err)
		}
		c := cellOf(scenario.Row{Policy: "rubato", MeanMs: 1}, scenario.Row{Policy: "hiku", MeanMs: 2})
		all = append(all, Results{e, s, []Cell{*c}})
	}
	var page, summary strings.Builder
	if err := errors.Join(WriteWorkloads(&page, p, all[1:]), WriteSummary(&summary, p, all)); err != nil {
		t.Fatal(err)
	}
	if text := summary.String(); strings.Contains(text, "| [No accounting]") ||
		!strings.Contains(text, "**Faster:** small calls.") ||
		!strings.Contains(text, "accounting](workloads.md#no-accounting)") {
		t.Errorf("the summary:\n%s", text)
	}
	if !strings.Contains(page.String(), "**off**") {
		t.Errorf("the page:\n%s", &page)
	}
}

func cellOf(rows ...scenario.Row) *Cell {
	for i := range rows {
		rows[i].Function, rows[i].Calls = "all", 1000
	}
	return &Cell{Load: .6, Result: &scenario.Result{Rows: rows}}
}

// Who refuses more calls is no faster for it, and Rubato's own variants are no alternatives.
func TestTheBestAlternative(t *testing.T) {
	c := cellOf(scenario.Row{Policy: "rubato", MeanMs: 10, P99Ms: 50, Succeeded: 1000},
		scenario.Row{Policy: "oracle", MeanMs: 1, Succeeded: 1000},
		scenario.Row{Policy: "hiku", MeanMs: 2, Succeeded: 900},
		scenario.Row{Policy: "cidre", MeanMs: 9, P99Ms: 40, Succeeded: 995})
	if best := c.best(); best.Policy != "cidre" {
		t.Errorf("the best is %s", best.Policy)
	}
	if got, want := c.loss(), "mean +11 %, p99 +25 % vs. `cidre`"; got != want {
		t.Errorf("%s; want %s", got, want)
	}
	c = cellOf(scenario.Row{Policy: "rubato", MeanMs: 10, Succeeded: 1000},
		scenario.Row{Policy: "hiku", MeanMs: 2, Succeeded: 900}, scenario.Row{Policy: "cidre", MeanMs: 1, Succeeded: 500})
	if best := c.best(); best.Policy != "hiku" {
		t.Errorf("where all refuse more, the best is %s", best.Policy)
	}
}

func TestWording(t *testing.T) {
	for got, want := range map[string]string{
		change(99.9, 100): "0 %", change(150, 100): "+50 %",
		factorText(1.03): "3 % higher", factorText(.9): "10 % lower", factorText(1): "unchanged",
		ms(5.84): "5.8", ms(1062.3): "1062", list([]string{"a", "b", "c"}): "a, b and c", upper("élan"): "Élan",
		fill(strings.Repeat("word ", 19) + "1000 % is"): strings.Repeat("word ", 19)[:94] + "\n1000 % is",
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// The shipped plan can be run: every scenario is there and takes what its experiment changes.
func TestShippedPlan(t *testing.T) {
	f, err := os.Open("../../../docs/experiments.yaml")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	p, err := ReadPlan(f)
	if err != nil {
		t.Fatal(err)
	}
	if len(p.Experiments) > 14 {
		t.Errorf("%d experiments: the table of the summary has at most 14 rows", len(p.Experiments))
	}
	for i := range p.Experiments {
		e := &p.Experiments[i]
		text, err := os.ReadFile(filepath.Join("../../../scenarios", e.Scenario))
		if err != nil {
			t.Fatal(err)
		}
		s, err := scenario.Read(bytes.NewReader(text))
		if err == nil {
			s, err = e.World(s)
		}
		if err != nil {
			t.Fatal(err)
		}
		if s.Zones[0].Nodes[0].ByUse == e.Declared {
			t.Errorf("%s: the summary must have exactly the experiments with usage-based accounting", e.Name)
		}
	}
	if b := p.Brief(); len(b.Experiments) != len(p.Short.Experiments) || b.Seeds != p.Short.Seeds || b.Disasters != "" ||
		len(b.Experiments[0].Loads) != 1 {
		t.Errorf("the short form is %+v", b)
	}
}

func TestPlanRefusesNonsense(t *testing.T) {
	for name, change := range map[string][2]string{
		"an unknown key": {"seeds: 2", "seeds: 2\nsleeds: 3"},
		"no seeds":       {"seeds: 2", "seeds: 0"},
		"one policy":     {"policies: [rubato, least-loaded, averages, oracle]", "policies: [rubato]"},
		"no alternative": {
			"policies: [rubato, least-loaded, averages, oracle]", "policies: [rubato, averages, oracle]",
		},
		"an unknown policy":     {"fixed-delay=20ms", "magic"},
		"no load":               {"loads: [.3, .6]", "loads: []"},
		"loads out of order":    {"loads: [.3, .6]", "loads: [.6, .3]"},
		"too much load":         {"loads: [.3, .6]", "loads: [99]"},
		"a bad folder":          {"seeds: 2", "seeds: 2\ndisasters: ../.."},
		"no word of tuning":     {"tuned_on: seeds 1-1000", ""},
		"a title of two lines":  {"title: small calls", `title: "a\nb"`},
		"another page's name":   {"name: tiny", "name: disasters"},
		"a bad name":            {"name: tiny", "name: ../tiny"},
		"what short lacks":      {"experiments: [tiny]", "experiments: [huge]"},
		"experiments that lack": {"experiments:\n", "experiments: []\nrest:\n"},
	} {
		text := strings.Replace(tinyPlan, change[0], change[1], 1)
		if text == tinyPlan {
			t.Errorf("%s: nothing was changed", name)
		}
		if _, err := ReadPlan(strings.NewReader(text)); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%s: %v, want invalid", name, err)
		}
	}
}

func FuzzReadPlan(f *testing.F) {
	f.Add(tinyPlan)
	f.Fuzz(func(_ *testing.T, text string) {
		if p, err := ReadPlan(strings.NewReader(text)); err == nil {
			p.Brief()
		}
	})
}
