package lab

import (
	"context"
	"fmt"
	"io"
	"os"
	"path"

	"github.com/rubato-faas/rubato/lab/experiments"
)

// federation runs the scenarios in which a zone opens late, if the plan has them, and writes their page.
func (r *runner) federation(ctx context.Context) error {
	if r.plan.Federation == "" {
		return nil
	}
	files, err := os.ReadDir(r.scenario(r.plan.Federation))
	if err != nil {
		return err
	}
	var all []experiments.Federation
	for _, file := range files {
		name := path.Join(r.plan.Federation, file.Name())
		inputs, err := fileHash(r.scenario(name))
		if err != nil {
			return err
		}
		s, err := readScenario(r.scenario(name))
		if err != nil {
			return err
		}
		r.hear(r.done, r.total, name)
		seeds := r.plan.SeedList()
		f, err := cached(r, fmt.Sprint(inputs, name, seeds),
			func() (experiments.Federation, error) { return experiments.RunFederation(ctx, name, s, seeds) })
		if err != nil {
			return err
		}
		all = append(all, f)
	}
	return r.write("federation", func(w io.Writer) error { return experiments.WriteFederation(w, r.plan, all) })
}
