//go:build ablation

// Command ablation measures what each rule of the scheduling decision gains, and prints a Markdown page. It is for
// developers: `make ablation` builds it with the switches that released programs lack.
package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"

	"github.com/spf13/pflag"

	"github.com/rubato-faas/rubato/internal/base/rule"
	"github.com/rubato-faas/rubato/internal/sim/ablation"
)

// The first seeds of the two stages. Policies are tuned on seeds below 40000.
const firstScreeningSeed, firstSeed = 50001, 51001

func main() {
	debug.SetGCPercent(400)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	if stop(); err != nil && !errors.Is(err, pflag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "ablation:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	f := pflag.NewFlagSet("ablation", pflag.ContinueOnError)
	f.SetOutput(stderr)
	variants := f.StringSlice("rules", nil, "rules to turn off in turn; a+b turns off both (default: all, and control)")
	workloads := f.StringSlice("workloads", nil, "workloads, such as mixed@0.6 or 'real/*' (default: all)")
	screening := f.Int("screening", 1, "seeds with which workloads are screened; 0 measures all of them")
	seeds := f.Int("seeds", 6, "seeds of the reported results")
	root := f.String("root", ".", "directory of the repository")
	cache := f.String("cache", filepath.Join(os.TempDir(), "rubato-ablation"), "directory for results, to resume")
	if err := f.Parse(args); err != nil {
		return err
	}
	if f.NArg() > 0 || *screening < 0 || *screening > 1000 || *seeds < 2 || *seeds > 1000 {
		return errors.New("want no arguments, --screening 0-1000, and --seeds 2-1000")
	}
	s := ablation.Study{
		Screening: sequence(firstScreeningSeed, *screening), Seeds: sequence(firstSeed, *seeds),
		Without: rule.Without, Progress: func(doing string) { fmt.Fprintln(stderr, doing) },
	}
	if s.Variants, err = parseVariants(*variants); err != nil {
		return err
	}
	if s.Workloads, err = selectWorkloads(*root, *workloads); err != nil {
		return err
	}
	if s.Cache, err = cacheDirectory(*cache, *root); err != nil {
		return err
	}
	results, err := s.Run(ctx)
	if err != nil {
		return err
	}
	return s.WritePage(stdout, results)
}

func sequence(first uint64, n int) (all []uint64) {
	for i := range uint64(n) {
		all = append(all, first+i)
	}
	return all
}

func parseVariants(names []string) (all []ablation.Variant, err error) {
	if len(names) == 0 {
		all = append(all, ablation.Control)
		for _, r := range rule.All() {
			all = append(all, ablation.Variant(r))
		}
	}
	for _, name := range names {
		if _, err := ablation.Variant(name).Rules(); err != nil {
			return nil, err
		}
		all = append(all, ablation.Variant(name))
	}
	return all, nil
}

func selectWorkloads(root string, patterns []string) ([]ablation.Workload, error) {
	all, err := ablation.Workloads(root)
	if err != nil || len(patterns) == 0 {
		return all, err
	}
	var selected []ablation.Workload
	var names []string
	for _, pattern := range patterns {
		before := len(selected)
		for _, w := range all {
			names = append(names, w.Name)
			if ok, _ := filepath.Match(pattern, w.Name); ok {
				selected = append(selected, w)
			}
		}
		if len(selected) == before {
			return nil, fmt.Errorf("workload %q: want one of %v", pattern, names[:len(all)])
		}
	}
	return selected, nil
}

// cacheDirectory makes a directory below parent that is named by the hash of this program, the plan and the scenarios.
func cacheDirectory(parent, root string) (string, error) {
	program, err := os.Executable()
	if err != nil {
		return "", err
	}
	h := sha256.New()
	plan, scenarios := filepath.Join(root, "docs", "experiments.yaml"), filepath.Join(root, "scenarios")
	for _, input := range []string{program, plan, scenarios} {
		if err := filepath.WalkDir(input, func(file string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			b, err := os.ReadFile(file)
			_, _ = h.Write(b)
			return err
		}); err != nil {
			return "", err
		}
	}
	dir := filepath.Join(parent, fmt.Sprintf("%x", h.Sum(nil)[:8]))
	return dir, os.MkdirAll(dir, 0o777)
}
