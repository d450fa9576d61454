// Package experiments runs plans of experiments in the simulator, a workload at several loads under several policies,
// and writes the pages of docs/experiments from the results. `rubato lab experiments` calls it. Milliseconds are
// float64.
package experiments

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

// Plan is a set of experiments.
type Plan struct {
	// FirstSeed is the first of Seeds seeds, which every experiment runs.
	FirstSeed uint64 `yaml:"first_seed"`
	Seeds     int    `yaml:"seeds"`
	// TunedOn says which seeds the policies were tuned on: results for those would be biased.
	TunedOn string `yaml:"tuned_on"`
	// Policies run in every experiment. The first is compared with the others.
	Policies    []string     `yaml:"policies"`
	Experiments []Experiment `yaml:"experiments"`
	// Uses is the share of their declared resources that functions use. If it is set, nodes have usage-based accounting,
	// which is the default for users. It does not apply to the disasters.
	Uses scenario.Uses `yaml:"uses"`
	// Disasters is the directory of their scenarios, below that of all scenarios; empty: they are left out.
	Disasters string `yaml:"disasters"`
	// Federation is the same for the scenarios in which a zone opens late.
	Federation string `yaml:"federation"`
	// Models and S3 are the same for the scenarios with model servers, and with functions that read from S3.
	Models string `yaml:"models"`
	S3     string `yaml:"s3"`
	// Retention is the same for the long scenarios with rarely called functions.
	Retention string `yaml:"retention"`
	Short     Short  `yaml:"short"`
}

// Short replaces parts of the plan in a short run.
type Short struct {
	FirstSeed uint64   `yaml:"first_seed"`
	Seeds     int      `yaml:"seeds"`
	Policies  []string `yaml:"policies"`
	// Experiments are those that it runs, each at its main load.
	Experiments []string `yaml:"experiments"`
}

// Experiment is one question: a workload at several loads.
type Experiment struct {
	Name string `yaml:"name"`
	// Title names the workload, in lower case, as it reads within a sentence.
	Title    string `yaml:"title"`
	Question string `yaml:"question"`
	// Scenario is a file in the directory of scenarios.
	Scenario string    `yaml:"scenario"`
	Loads    []float64 `yaml:"loads"`
	// Policies run beside the plan's.
	Policies []string `yaml:"policies"`
	// Duration and Warmup replace the scenario's. 0: as the scenario says.
	Duration scenario.Duration `yaml:"duration"`
	Warmup   scenario.Duration `yaml:"warmup"`
	// Uses replaces the plan's. If neither has one, nodes keep the scenario's accounting.
	Uses scenario.Uses `yaml:"uses"`
	// Declared ignores the plan's Uses. The experiment has a page, but is left out of the summary.
	Declared bool `yaml:"declared"`
}

// Limits of a plan.
const (
	maxPlanBytes = 1 << 20
	maxLoads     = 8
	maxSeeds     = 1000
	maxText      = 200 // bytes of a title, a question or a list of seeds
)

// ReadPlan reads and checks a plan; unknown keys are an error.
func ReadPlan(r io.Reader) (*Plan, error) {
	d := yaml.NewDecoder(io.LimitReader(r, maxPlanBytes))
	d.KnownFields(true)
	p := &Plan{}
	if err := d.Decode(p); err != nil {
		return nil, fmt.Errorf("%w: plan: %s", api.ErrInvalid, scenario.YAMLError(err))
	}
	if err := p.validate(); err != nil {
		return nil, err
	}
	for i := range p.Experiments {
		if e := &p.Experiments[i]; !e.Declared {
			e.Uses = cmp.Or(e.Uses, p.Uses)
		}
	}
	return p, nil
}

// pageDirectory is a page that is made from all scenarios of a directory.
type pageDirectory struct {
	page string
	dir  *string
}

func (p *Plan) directories() []pageDirectory {
	return []pageDirectory{{"disasters", &p.Disasters}, {"federation", &p.Federation}, {"models", &p.Models},
		{"s3", &p.S3}, {"retention", &p.Retention}}
}

func (p *Plan) validate() error {
	v := api.Validator{Prefix: "plan: "}
	line := func(what, text string) {
		v.Require(text != "" && len(text) <= maxText && !strings.ContainsAny(text, "\r\n"),
			"%s %.60q: want a line of at most %d bytes", what, text, maxText)
	}
	policies := func(list []string) {
		for _, name := range list {
			_, err := scenario.ParsePolicy(name)
			v.Add(err)
		}
	}
	v.Require(p.Seeds >= 1 && p.Seeds <= maxSeeds, "%d seeds: want 1-%d", p.Seeds, maxSeeds)
	v.Require(p.Short.Seeds >= 1 && p.Short.Seeds <= maxSeeds, "short: %d seeds: want 1-%d", p.Short.Seeds, maxSeeds)
	line("tuned_on", p.TunedOn)
	for _, list := range [][]string{p.Policies, p.Short.Policies} {
		v.Require(len(list) >= 2 && !isVariant(list[1]), "policies %.200q: want Rubato's, then an alternative", list)
		policies(list)
	}
	names := map[string]bool{"readme": true}
	for _, d := range p.directories() {
		v.Require(*d.dir == "" || api.CheckName("directory", *d.dir) == nil,
			"%s %.60q: want the name of a directory", d.page, *d.dir)
		names[d.page] = true
	}
	v.Require(slices.ContainsFunc(p.Experiments, func(e Experiment) bool { return !e.Declared }),
		"no experiments for the summary")
	for i := range p.Experiments {
		e := &p.Experiments[i]
		v.Require(api.CheckName("experiment", e.Name) == nil && !names[e.Name],
			"experiment %.60q: want a name that no other page has", e.Name)
		names[e.Name] = true
		line(e.Name+": title", e.Title)
		line(e.Name+": question", e.Question)
		v.Require(e.Scenario != "", "%s: no scenario", e.Name)
		v.Require(len(e.Loads) > 0 && len(e.Loads) <= maxLoads && slices.IsSorted(e.Loads),
			"%s: loads %v: want 1-%d in ascending order", e.Name, e.Loads, maxLoads)
		for _, l := range e.Loads {
			v.Require(l > 0 && l <= scenario.MaxLoad, "%s: load %v: want more than 0, at most %d", e.Name, l,
				scenario.MaxLoad)
		}
		v.Require(!e.Declared || e.Uses == scenario.Uses{}, "%s: declared and uses: want at most one of them", e.Name)
		policies(e.Policies)
	}
	for _, name := range p.Short.Experiments {
		v.Require(slices.ContainsFunc(p.Experiments, func(e Experiment) bool { return e.Name == name }),
			"short: experiment %.60q: want one of the plan", name)
	}
	return v.Err()
}

// Brief is the plan in its short form.
func (p *Plan) Brief() *Plan {
	b := *p
	b.Federation, b.Models, b.S3, b.Retention = "", "", "", ""
	b.FirstSeed, b.Seeds, b.Policies, b.Disasters, b.Experiments = p.Short.FirstSeed, p.Short.Seeds, p.Short.Policies, "",
		nil
	for _, e := range p.Experiments {
		if slices.Contains(p.Short.Experiments, e.Name) {
			e.Loads, e.Policies = []float64{e.mainLoad()}, nil
			b.Experiments = append(b.Experiments, e)
		}
	}
	return &b
}

// Only returns the part of the plan that one page needs.
func (p *Plan) Only(page string) (*Plan, error) {
	o := *p
	o.Experiments = slices.DeleteFunc(slices.Clone(p.Experiments), func(e Experiment) bool { return e.Name != page })
	found := len(o.Experiments) > 0
	for _, d := range o.directories() {
		if d.page != page {
			*d.dir = ""
		}
		found = found || *d.dir != ""
	}
	if !found {
		return nil, fmt.Errorf("%w: page %.60q: want the name of an experiment, or disasters, federation, models or s3",
			api.ErrInvalid, page)
	}
	return &o, nil
}

// PoliciesOf are those that an experiment compares.
func (p *Plan) PoliciesOf(e *Experiment) []string { return slices.Concat(p.Policies, e.Policies) }

// Runs is how many simulations an experiment takes.
func (p *Plan) Runs(e *Experiment) int { return len(e.Loads) * p.Seeds * len(p.PoliciesOf(e)) }

// SeedList is every seed of the plan.
func (p *Plan) SeedList() []uint64 {
	seeds := make([]uint64, p.Seeds)
	for i := range seeds {
		seeds[i] = p.FirstSeed + uint64(i)
	}
	return seeds
}

// mainLoad is the load that pages discuss: the one nearest to usualLoad.
func (e *Experiment) mainLoad() float64 {
	return slices.MinFunc(e.Loads, func(a, b float64) int {
		return cmp.Compare(max(a-usualLoad, usualLoad-a), max(b-usualLoad, usualLoad-b))
	})
}

const usualLoad = .6

// World is the scenario with the changes that the experiment makes.
func (e *Experiment) World(s *scenario.Scenario) (*scenario.Scenario, error) {
	w := *s
	w.Duration, w.Warmup = cmp.Or(e.Duration, s.Duration), cmp.Or(e.Warmup, s.Warmup)
	if e.Uses != (scenario.Uses{}) {
		w.Uses = e.Uses
		w = *w.ByUse(e.Uses)
	}
	if err := w.Validate(); err != nil {
		return nil, fmt.Errorf("experiment %s: %w", e.Name, err)
	}
	return &w, nil
}
