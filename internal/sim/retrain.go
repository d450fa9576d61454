package sim

import (
	"math"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/zonesched"
)

// Retrain trains a new forest from time to time on a window of the last samples, and learns nothing in between.
// Policies that do not learn online use it. There is no calibrated bound, and averages do not replace a bad forest.
type Retrain struct {
	// Window is how many samples a forest is trained on (0: the zone learns online).
	Window int
	// Every is the time between two trainings. Until the window is full for the first time, there is one more training
	// whenever the number of samples has doubled, starting at retrainFirst.
	Every time.Duration
}

const (
	retrainFirst = 64
	// retrainPace is the number of rows per new tree while the window is processed. At its end, all trees are grown
	// again.
	retrainPace = 64
)

func (r *Retrain) validate() error {
	if r.Window != 0 && (r.Window < retrainFirst || r.Window > learner.MaxWindow || r.Every < zonesched.TickInterval) {
		return invalid("forests trained on %d samples every %v: want %d-%d and at least %v",
			r.Window, r.Every, retrainFirst, learner.MaxWindow, zonesched.TickInterval)
	}
	return nil
}

// trainer has the window of samples.
type trainer struct {
	cfg     learner.Config
	ring    []api.Sample
	seen    int // number of all samples so far
	next    int // number of samples for the next training by doubling
	trained int // value of seen at the last training
	at      int64
}

// newTrainer takes the size of the forest from cfg. The forest is a plain one: all trees have equal weight and use the
// whole window. It has no second stage, and predicts for every function that it has seen.
func newTrainer(r *Retrain, cfg learner.Config) *trainer {
	cfg.Window, cfg.Regrow, cfg.ResidualTrees, cfg.MinForest = r.Window, min(retrainPace, r.Window*3/4), 0, 1
	cfg.Without = learner.PartResidual | learner.PartOnlineLeaves | learner.PartHorizons | learner.PartDrift |
		learner.PartWarmUp | learner.PartGuard
	return &trainer{cfg: cfg, ring: make([]api.Sample, 0, r.Window), next: retrainFirst}
}

// add adds a sample. full reports that the number of samples has doubled since it was last true. Crashes are left out,
// because their times say nothing.
func (t *trainer) add(x *api.Sample) (full bool) {
	if !x.Usable() || x.Outcome == api.OutcomeCrash {
		return false
	}
	if len(t.ring) < cap(t.ring) {
		t.ring = append(t.ring, *x)
	} else {
		t.ring[t.seen%cap(t.ring)] = *x
	}
	t.seen++
	if t.seen < t.next || t.next > cap(t.ring) {
		return false
	}
	t.next *= 2
	return true
}

// train builds a forest only from the samples in the window. A row contains averages of its function and its node. The
// averages in a recorded row are from an older window, so they must be replaced. First, train computes the averages of
// this window, then the differences between nodes, and then it grows the trees.
func (t *trainer) train() (*learner.Learner, error) {
	rows := make([]api.Sample, len(t.ring))
	for i := range rows {
		rows[i] = t.ring[(t.seen+i)%len(t.ring)] // oldest first; until the ring is full, seen is its length
		rows[i].Echo.Source = api.SourceNone
	}
	plain := t.cfg
	plain.Trees, plain.Pick, plain.Regrow = 1, 1, plain.Window*3/4
	for range 2 {
		l, err := learner.New(plain)
		if err != nil {
			return nil, err
		}
		for i := range rows {
			l.Learn(&rows[i])
		}
		f := l.Snapshot()
		for i := range rows {
			refill(&rows[i].Echo, f)
		}
	}
	l, err := learner.New(t.cfg)
	if err != nil {
		return nil, err
	}
	last := len(rows) - t.cfg.Regrow - 2*t.cfg.Trees
	for i := range rows {
		if i == max(last, 0) {
			l.SetRegrow(1) // now one tree per row, so that all trees use the whole window except a few rows
		}
		l.Learn(&rows[i])
	}
	t.trained = t.seen
	return l, nil
}

// learned are the features that are computed from earlier samples. All others are measured or known.
var learned = []api.Feature{
	api.FnFast, api.FnSlow, api.FnSpread, api.FnCount, api.FnColdGap, api.FnSizeExponent, api.NodeResidual,
	api.FnNodeResidual,
}

// refill replaces the learned features of a row by those of f.
func refill(e *api.Echo, f *learner.Forest) {
	req := api.Request{Function: e.Function, Runtime: e.Runtime, InputBytes: e.InputBytes, Alpha: e.Alpha}
	cand := [1]api.Candidate{{Node: e.Node, Sandbox: e.Sandbox, MissingBytes: e.MissingBytes, LinkMbps: e.LinkMbps}}
	cand[0].Class = max(e.Bins[api.NodeClass], 1) - 1 // bin 0 means no class
	cand[0].LinkMeasured = e.LinkMeasured
	var est [1]api.Estimate
	f.Estimate(&req, cand[:], est[:])
	e.Bins = append([]byte(nil), e.Bins...) // do not change the sample's own slice
	for _, k := range learned {
		e.Bins[k] = est[0].Bins[k]
	}
	e.Mu, e.AveragesMu, e.Source = est[0].AveragesMu, est[0].AveragesMu, api.SourceAverages
	e.SetupMs = est[0].SetupMs
}

// unbounded removes the upper bounds from predictions.
type unbounded struct{ zonesched.Predictor }

// Estimate implements zonesched.Predictor.
func (b unbounded) Estimate(req *api.Request, cands []api.Candidate, out []api.Estimate) {
	b.Predictor.Estimate(req, cands, out)
	for i := range cands {
		out[i].UpperMs = math.Inf(1)
	}
}
