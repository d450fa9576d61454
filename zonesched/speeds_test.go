package zonesched

import (
	"math"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestATimeoutOnlyConfirmsThatAllSuccessesWereSlow(t *testing.T) {
	const predictedMs = 600 // see leaves
	for name, c := range map[string]struct {
		success, timeout float64 // in proportion to the prediction
		code             api.Code
		isSettled        bool
		afterFastCall    bool
		isOld            bool
		runs             []float64 // here meanwhile; one normal run if nil
		want             float64   // the timeout's sample, or 0 for none
	}{
		"the caller leaves":                {success: 8, timeout: 6, want: 6},
		"the other zone reports a timeout": {success: 8, timeout: 6, code: api.CodeDeadline, want: 6},
		"it outlasts the success":          {success: 3, timeout: 10, want: 3},
		"the success was not slow":         {success: 1.5, timeout: 10},
		"the caller leaves early":          {success: 8, timeout: 1.5},
		"the function fails":               {success: 8, timeout: 6, code: api.CodeFunction},
		"there are enough samples":         {success: 8, timeout: 6, isSettled: true},
		"an earlier success was fast":      {success: 8, timeout: 6, afterFastCall: true},
		"the success is too old":           {success: 8, timeout: 6, isOld: true},
		"no call completes here":           {success: 8, timeout: 6, runs: []float64{}},
		"calls are long here too":          {success: 8, timeout: 6, runs: []float64{1, 2.5}},
	} {
		w := learnedEdge(t)
		w.calls(1, predictedMs) // after a first success, calls no longer leave one at a time
		if !w.leaves("success") || !w.leaves("timeout") {
			t.Fatalf("%s: a call has stayed", name)
		}
		r := w.z.fleet.fns["t/f"].remoteIn("core")
		if !c.afterFastCall {
			r.discardSpeed()
		}
		end := w.now.Add(duration(w.z.calls["timeout"].departure.linkMs + c.timeout*predictedMs))
		if c.runs == nil {
			c.runs = []float64{1}
		}
		for _, here := range c.runs {
			w.here = here
			w.calls(1, shortMs)
		}
		w.after(end.Sub(w.now))
		w.step(&Event{Kind: EvForwardDone, ID: "success", Response: &wire.Response{
			ID: "success", Timing: wire.Timing{Zone: "core", RunMs: c.success * predictedMs},
		}})
		r.dropSamples()
		if c.isOld {
			r.ranAt = r.ranAt.Add(-2 * speedTTL)
		}
		if c.isSettled {
			addSamples(w.now, r, 0)
		}
		before := r.lnRatio.n
		if c.code == api.CodeOK {
			w.step(&Event{Kind: EvCancel, ID: "timeout", Left: true})
		} else {
			w.step(&Event{Kind: EvForwardDone, ID: "timeout", Response: &wire.Response{ID: "timeout", Code: c.code}})
		}
		got := 0.0
		if r.lnRatio.n > before {
			got = math.Exp(r.lnRatio.v)
		}
		if math.Abs(got-c.want) > 0.01 {
			t.Errorf("%s: the sample is %.2f, want %v", name, got, c.want)
		}
	}
}
