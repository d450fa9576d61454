package activity

import (
	lru "container/list"
	"math"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// ExecMinute describes the executions that completed in a minute: fetch, start and run, including failed ones.
type ExecMinute struct {
	At time.Time `json:"at"`
	ExecStats
}

// ExecStats are the stats of an ExecMinute. PredictedMs is the mean of the predictions; 0 if there was none.
type ExecStats struct {
	Calls       uint32  `json:"calls"`
	Cold        uint32  `json:"cold"` // calls for which a sandbox was started
	Failed      uint32  `json:"failed"`
	MeanMs      float32 `json:"mean_ms"`
	P50Ms       float32 `json:"p50_ms"`
	P99Ms       float32 `json:"p99_ms"`
	PredictedMs float32 `json:"predicted_ms,omitempty"`
}

// Executions has each function's measured and predicted execution times in the last hour. Leader and standbys fill it
// from the sample stream. Beyond maxFunctions, it drops the least recently called one; each takes up to 3 kB.
type Executions struct {
	byName map[string]*lru.Element
	order  lru.List // of *execSeries, the most recently called first
}

type execSeries struct {
	name string
	past []pastMinute // those with calls, oldest first

	// The current minute.
	minute            int64 // since 1970
	tally             wire.Tally
	predicted         uint32 // calls with a prediction
	sum, predictedSum float64
	least, most       float64
}

type pastMinute struct {
	minute int64
	ExecStats
}

// NewExecutions returns an empty hour.
func NewExecutions() *Executions { return &Executions{byName: map[string]*lru.Element{}} }

// Add counts an execution that has completed now.
func (e *Executions) Add(now time.Time, s *api.Sample) {
	ms := s.ExecMs()
	if !(ms > 0 && ms <= math.MaxFloat32) {
		return
	}
	f := e.series(s.Echo.Function)
	if minute := now.Unix() / 60; minute > f.minute {
		f.advance(minute)
	} else if f.minute-minute > maxRewind {
		*f = execSeries{name: f.name, minute: minute}
	}
	if f.tally.Calls == 0 || ms < f.least {
		f.least = ms
	}
	f.most, f.sum = max(f.most, ms), f.sum+ms
	status := wire.CallSucceeded
	if s.Outcome != api.OutcomeOK {
		status = wire.CallFailed
	}
	count(&f.tally, &wire.CallSummary{Status: status, DurationMs: ms, Cold: s.InitMs > 0})
	if p := math.Exp(s.Echo.Mu); s.Echo.Source != api.SourceNone && p <= math.MaxFloat32 {
		f.predicted++
		f.predictedSum += p
	}
}

// series finds a function or adds it.
func (e *Executions) series(name string) *execSeries {
	if at := e.byName[name]; at != nil {
		e.order.MoveToFront(at)
		return at.Value.(*execSeries)
	}
	if len(e.byName) >= maxFunctions {
		delete(e.byName, e.order.Remove(e.order.Back()).(*execSeries).name)
	}
	f := &execSeries{name: name}
	e.byName[name] = e.order.PushFront(f)
	return f
}

// advance closes the current minute and begins another one.
func (f *execSeries) advance(next int64) {
	if f.tally.Calls > 0 {
		if len(f.past) == MaxMinutes {
			f.past = f.past[:copy(f.past, f.past[1:])]
		}
		f.past = append(f.past, pastMinute{f.minute, f.stats()})
	}
	*f = execSeries{name: f.name, past: f.past, minute: next, tally: wire.Tally{Buckets: f.tally.Buckets[:0]}}
}

func (f *execSeries) stats() ExecStats {
	t := &f.tally
	at := func(q float64) float32 { return float32(min(max(percentile(t, q), f.least), f.most)) }
	return ExecStats{
		Calls: uint32(t.Calls), Cold: uint32(t.Cold), Failed: uint32(t.Failed), MeanMs: float32(f.sum / float64(t.Calls)),
		P50Ms: at(0.5), P99Ms: at(0.99), PredictedMs: float32(f.predictedSum / float64(max(f.predicted, 1))),
	}
}

// Of returns the minutes of the last hour in which calls of "tenant/name" completed, oldest first. The last one may be
// the current one.
func (e *Executions) Of(now time.Time, name string) []ExecMinute {
	out := []ExecMinute{}
	at := e.byName[name]
	if at == nil {
		return out
	}
	f, oldest := at.Value.(*execSeries), now.Unix()/60-MaxMinutes
	add := func(minute int64, s ExecStats) {
		if minute > oldest {
			out = append(out, ExecMinute{At: time.Unix(minute*60, 0).UTC(), ExecStats: s})
		}
	}
	for i := range f.past {
		add(f.past[i].minute, f.past[i].ExecStats)
	}
	add(f.minute, f.stats())
	return out
}
