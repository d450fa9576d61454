package policy

import (
	"math"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestNoiseOfTheForestDoesNotOutweighACachedObject(t *testing.T) {
	candidate := func(forestMs, averagesMs, sigma float64, missing int64) Candidate {
		return Candidate{Free: true, Sandbox: api.SandboxWarm, MissingBytes: missing, Est: api.Estimate{
			Mu: math.Log(forestMs), AveragesMu: math.Log(averagesMs), Sigma: sigma, Source: api.SourceForest,
		}}
	}
	for name, c := range map[string]struct {
		local Candidate
		want  int
	}{
		"noisy run times":  {candidate(1250, 900, .6, 0), 1},
		"steady run times": {candidate(1250, 900, .1, 0), 0},
		"slower hardware":  {candidate(1250, 1250, .6, 0), 0},
		"a slow node":      {candidate(3000, 900, .6, 0), 0},
	} {
		cands := []Candidate{candidate(1000, 1000, c.local.Est.Sigma, 10e6), c.local}
		p := &Rubato{costs: []float64{cands[0].CostMs(), cands[1].CostMs()}}
		if got := p.asGoodAndLocal(cands, 0); got != c.want {
			t.Errorf("%s: took %d", name, got)
		}
	}
}
