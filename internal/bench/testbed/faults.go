package testbed

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/internal/bench"
)

// A fault hits the first node during the middle three quarters of the measurement, which are a minute by default.
// Nothing tells the scheduler.
const (
	faultSceneDuration    = 80 * time.Second
	faultFrom, faultUntil = 0.125, 0.875
)

func hasFault(name string) bool {
	return slices.ContainsFunc(scenes, func(s scene) bool { return s.name == name && s.fault != nil })
}

// faultMs returns when the fault begins and ends, after the start of the load.
func (t *Trial) faultMs() (from, until float64) {
	return t.WarmupMs + faultFrom*t.DurationMs, t.WarmupMs + faultUntil*t.DurationMs
}

func (w *worker) injectFault(ctx context.Context, began time.Time) {
	from, until := w.faultMs()
	for i, atMs := range []float64{from, until} {
		err := bench.Pause(ctx, time.Until(began.Add(fromMs(atMs))))
		if err == nil {
			err = sceneNamed(w.Scene).fault(w, ctx, i == 0)
		}
		if err != nil {
			w.abort(err)
		}
	}
}

// throttle leaves the node a quarter of its quota.
func (w *worker) throttle(_ context.Context, on bool) error {
	if on {
		return w.Cgroups.SetQuota(0, w.Quotas[0]/4)
	}
	return w.Cgroups.SetQuota(0, w.Quotas[0])
}

// blockS3 rejects the node's packets to the S3 store. It still reaches NATS, so it keeps sending heartbeats.
func (*worker) blockS3(ctx context.Context, on bool) error {
	verb := "del"
	if on {
		verb = "add"
	}
	return execute(command(ctx, onNode(0, strings.Fields("ip rule "+verb+" ipproto tcp dport "+s3Port+" prohibit")...)...))
}

// faultyNodeShare returns the share of the calls during the fault that have run on its node.
func faultyNodeShare(t *Trial, outcomes []outcome) float64 {
	from, until := t.faultMs()
	calls, there := 0, 0
	for _, o := range outcomes {
		if o.AtMs < from || o.AtMs >= until {
			continue
		}
		for _, c := range o.Calls {
			calls++
			if c.Node == nodeName(0) {
				there++
			}
		}
	}
	return float64(there) / float64(max(calls, 1))
}
