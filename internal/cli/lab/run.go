package lab

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/sim/disasters"
	"github.com/rubato-faas/rubato/internal/sim/experiments"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

func newExperiments(h Host) *cobra.Command {
	var r runner
	var short bool
	cmd := &cobra.Command{
		Use: "experiments PLAN", Short: "Run an experiment plan and generate its pages",
		Long: `Run every experiment in a plan: a workload at several loads, under several policies, across
several seeds. Write a page with all experiments, a summary, and a page on the known failure modes of delay
scheduling. Scenarios are read from ../scenarios, relative to the plan.

Results are cached by inputs and binary, so an interrupted run resumes where it stopped.`,
		Example: "  rubato lab experiments docs/experiments.yaml\n" +
			"  rubato lab experiments docs/experiments.yaml --short --out /tmp/pages",
		Args:   cobra.ExactArgs(1),
		PreRun: func(*cobra.Command, []string) { h.BeforeSimulation() },
		RunE: func(cmd *cobra.Command, a []string) error {
			f, err := os.Open(a[0])
			if err != nil {
				return err
			}
			defer func() { _ = f.Close() }()
			if r.plan, err = experiments.ReadPlan(f); err != nil {
				return fmt.Errorf("%s: %w", a[0], err)
			}
			if short {
				r.plan = r.plan.Brief()
			}
			if r.page != "" {
				if r.plan, err = r.plan.Only(r.page); err != nil {
					return err
				}
			}
			r.scenarios = filepath.Join(filepath.Dir(a[0]), "..", "scenarios")
			show, done := h.Progress(cmd.ErrOrStderr())
			r.progress = show
			err = r.run(cmd.Context())
			done(err == nil)
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.out, "out", filepath.Join("docs", "experiments"), "output directory for pages and figures")
	f.StringVar(&r.cache, "cache", filepath.Join(os.TempDir(), "rubato-experiments"),
		"cache directory for results")
	f.BoolVar(&short, "short", false, "run the plan's short form: fewer experiments, loads, policies and seeds")
	f.StringVar(&r.page, "page", "", "generate only this page, such as models, and not the summary")
	_ = cmd.MarkFlagDirname("out")   // the flags exist
	_ = cmd.MarkFlagDirname("cache") // the flags exist
	return cmd
}

// runner runs a plan.
type runner struct {
	plan                  *experiments.Plan
	scenarios, out, cache string // directories
	page                  string // the only one to write; empty for all
	program               string // hash of this program
	progress              bench.Progress
	done, total           int // hundredths of a run; a disaster counts as one
}

func (r *runner) run(ctx context.Context) error {
	for _, dir := range []string{r.out, r.cache} {
		if err := os.MkdirAll(dir, 0o777); err != nil {
			return err
		}
	}
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	if r.program, err = fileHash(exe); err != nil {
		return err
	}
	if r.plan.Disasters != "" {
		r.total = 100 * len(disasters.Disasters())
	}
	all := make([]experiments.Results, len(r.plan.Experiments))
	hashes := make([]string, len(all))
	for i := range all { // every scenario is read first: an error should not show after half an hour
		e := &r.plan.Experiments[i]
		s, hash, err := r.load(e.Scenario)
		if err == nil {
			_, err = e.World(s)
		}
		if err != nil {
			return err
		}
		all[i], hashes[i] = experiments.Results{Experiment: e, Scene: s}, hash
		r.total += 100 * r.plan.Runs(e)
	}
	for i := range all {
		if err := r.experiment(ctx, &all[i], hashes[i]); err != nil {
			return fmt.Errorf("experiment %s: %w", all[i].Name, err)
		}
	}
	if len(all) > 0 { // a single experiment does not replace the page of all
		if err := r.write(cmp.Or(r.page, experiments.WorkloadsPage), func(w io.Writer) error {
			return experiments.WriteWorkloads(w, r.plan, all)
		}); err != nil {
			return err
		}
	}
	if r.page == "" {
		if err := r.write("README", func(w io.Writer) error {
			return experiments.WriteSummary(w, r.plan,
				all)
		}); err != nil {
			return err
		}
		create := func(name string) (io.WriteCloser, error) { return os.Create(filepath.Join(r.out, name)) }
		if err := experiments.PlotSummary(all, create); err != nil {
			return err
		}
	}
	err = pageOf(ctx, r, "federation", r.plan.Federation, experiments.RunFederation, experiments.WriteFederation)
	if err != nil {
		return err
	}
	if err := pageOf(ctx, r, "models", r.plan.Models, experiments.RunFleet, experiments.WriteFleets); err != nil {
		return err
	}
	if err := pageOf(ctx, r, "s3", r.plan.S3, experiments.RunS3, experiments.WriteS3); err != nil {
		return err
	}
	err = pageOf(ctx, r, "retention", r.plan.Retention, experiments.RunRetention, experiments.WriteRetention)
	if err != nil {
		return err
	}
	if r.plan.Disasters == "" {
		return nil
	}
	return r.disasters(ctx)
}

// experiment runs an experiment at all of its loads. inputs is the hash of its scenario.
func (r *runner) experiment(ctx context.Context, e *experiments.Results, inputs string) error {
	for _, load := range e.Loads {
		key := fmt.Sprint(inputs, e.Uses, e.Duration, e.Warmup, load, r.plan.FirstSeed, r.plan.Seeds,
			r.plan.PoliciesOf(e.Experiment))
		cell, err := cached(r, key, func() (experiments.Cell, error) {
			return experiments.RunCell(ctx, e.Scene, r.plan, e.Experiment, load, func(n, _ int, _ string) {
				r.progress(r.done+n, r.total, fmt.Sprintf("%s at load %g", e.Name, load))
			})
		})
		if err != nil {
			return err
		}
		r.done += 100 * r.plan.Runs(e.Experiment) / len(e.Loads)
		e.Cells = append(e.Cells, cell)
	}
	return nil
}

// pageOf runs all scenarios of a directory and writes their page. It does nothing if dir is empty.
func pageOf[T any](ctx context.Context, r *runner, page, dir string,
	run func(context.Context, string, *scenario.Scenario, []uint64) (T, error),
	write func(io.Writer, *experiments.Plan, []T) error) error {
	if dir == "" {
		return nil
	}
	files, err := os.ReadDir(filepath.Join(r.scenarios, dir))
	if err != nil {
		return err
	}
	var all []T
	for _, file := range files {
		name := path.Join(dir, file.Name())
		s, inputs, err := r.load(name)
		if err != nil {
			return err
		}
		if r.plan.Uses != (scenario.Uses{}) {
			s = s.ByUse(r.plan.Uses)
		}
		r.progress(r.done, max(r.total, 1), name)
		seeds := r.plan.SeedList()
		result, err := cached(r, fmt.Sprint(inputs, name, seeds, r.plan.Uses),
			func() (T, error) { return run(ctx, name, s, seeds) })
		if err != nil {
			return err
		}
		all = append(all, result)
	}
	return r.write(page, func(w io.Writer) error { return write(w, r.plan, all) })
}

// disasters runs all disasters and writes their page.
func (r *runner) disasters(ctx context.Context) error {
	var outcomes [][]disasters.Outcome
	for i := range disasters.Disasters() {
		d := &disasters.Disasters()[i]
		s, inputs, err := r.load(filepath.Join(r.plan.Disasters, d.Scenario))
		if err != nil {
			return err
		}
		r.progress(r.done, r.total, d.Name)
		seeds := r.plan.SeedList()
		runs, err := cached(r, fmt.Sprint(inputs, d.Name, seeds),
			func() ([]disasters.Outcome, error) { return d.Run(ctx, s, seeds) })
		if err != nil {
			return fmt.Errorf("disaster %s: %w", d.Name, err)
		}
		r.done += 100
		outcomes = append(outcomes, runs)
	}
	return r.write("disasters", func(w io.Writer) error { return disasters.WritePage(w, outcomes) })
}

// load reads a file of the directory of scenarios.
func (r *runner) load(name string) (s *scenario.Scenario, hash string, err error) {
	return readScenario(filepath.Join(r.scenarios, name))
}

// readScenario returns a scenario, and the hash of its file.
func readScenario(file string) (s *scenario.Scenario, hash string, err error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, "", err
	}
	defer func() { _ = f.Close() }()
	h := sha256.New()
	if s, err = scenario.Read(io.TeeReader(f, h)); err != nil {
		return nil, "", fmt.Errorf("%s: %w", file, err)
	}
	return s, hex.EncodeToString(h.Sum(nil)), nil
}

// write writes a page, which ends with the version that it has measured.
func (r *runner) write(name string, page func(io.Writer) error) error {
	var text bytes.Buffer
	if err := page(&text); err != nil {
		return err
	}
	fmt.Fprintf(&text, "\nThese results were measured with Rubato %s.\n", ops.CurrentBuild().Version)
	return os.WriteFile(filepath.Join(r.out, name+".md"), text.Bytes(), 0o666)
}

// cached returns the cached result for these inputs, or computes it and stores it atomically.
func cached[T any](r *runner, inputs string, run func() (T, error)) (result T, err error) {
	key := sha256.Sum256([]byte(r.program + inputs))
	path := filepath.Join(r.cache, hex.EncodeToString(key[:])+".json")
	if b, err := os.ReadFile(path); err == nil && json.Unmarshal(b, &result) == nil {
		return result, nil
	}
	if result, err = run(); err != nil {
		return result, err
	}
	b, err := json.Marshal(result)
	if err != nil {
		return result, err
	}
	if err := os.WriteFile(path+".part", b, 0o666); err != nil {
		return result, err
	}
	return result, os.Rename(path+".part", path)
}

// fileHash is a file's SHA-256.
func fileHash(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}
