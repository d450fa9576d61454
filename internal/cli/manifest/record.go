package manifest

import (
	"maps"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

// RecordFormat is the Format of this release's records. Raise it if an older release would misread them.
const RecordFormat = 1

// Record is what an apply has replaced. Its JSON is stored in the cluster.
type Record struct {
	Format int       `json:"format"`
	App    string    `json:"app"`
	Time   time.Time `json:"time"`
	// Before has all functions, schedules and sources of the application, and those that the apply adopts.
	Before *State `json:"before"`
	// After is what the apply has left, to tell later changes from its own. It is nil while the apply runs, and after it
	// was killed.
	After *State `json:"after,omitempty"`
	// Complete means that the whole plan was carried out, or that the rest is no longer wanted.
	Complete bool `json:"complete"`
}

// NewRecord returns the record to store before a plan for s is carried out. last is the previous one, or nil. An apply
// that continues an incomplete one keeps its Before: nobody wants to return to half a release.
func NewRecord(now time.Time, p *Plan, s *State, last *Record) *Record {
	r := &Record{Format: RecordFormat, App: p.App, Time: now, Before: newState()}
	if last != nil && !now.After(last.Time) { // records are ordered by time, and the clocks of two machines differ
		r.Time = last.Time.Add(time.Millisecond)
	}
	if last != nil && !last.Complete && (last.After == nil || last.Same(last.After, s)) {
		r.Before = last.scope(last.Before)
	} else {
		r.Before = r.scope(s)
	}
	if r.Before.Sources == nil {
		r.Before.Sources = r.scope(s).Sources
	}
	for _, c := range p.Changes {
		if c.Action == Adopt {
			r.Before.copy(s, c.Kind, c.Name)
		}
	}
	return r
}

// Finish notes the state that the apply has left.
func (r *Record) Finish(s *State, complete bool) { r.After, r.Complete = r.scope(s), complete }

// Same reports whether the application is the same in two states.
func (r *Record) Same(a, b *State) bool {
	return maps.EqualFunc(r.scope(a).settings(), r.scope(b).settings(), maps.Equal)
}

// scope returns a copy of the part of s that the record is about.
func (r *Record) scope(s *State) *State {
	out := newState()
	if s.Sources != nil {
		out.Sources = map[string]api.EventSource{}
	}
	recorded := r.Before.items()
	for i := range s.items() {
		if recorded[i] || s.owner(i.kind, i.name) == r.App {
			out.copy(s, i.kind, i.name)
		}
	}
	return out
}

func newState() *State {
	return &State{Functions: map[string]client.Function{}, Schedules: map[string]api.Schedule{}}
}

// item names a function, a schedule or a source.
type item struct{ kind, name string }

// items returns the set of what s has.
func (s *State) items() map[item]bool {
	out := map[item]bool{}
	for name := range s.Functions {
		out[item{KindFunction, name}] = true
	}
	for _, t := range s.triggers() {
		out[t.item] = true
	}
	return out
}

// settings returns all that a plan compares.
func (s *State) settings() map[item]settings {
	out := map[item]settings{}
	for name, f := range s.Functions {
		all := functionSettings(f)
		maps.Copy(all, settingsOf(api.Controls{MaxRunning: f.Controls.MaxRunning, Async: f.Controls.Async}))
		out[item{KindFunction, name}] = all
	}
	for name, sc := range s.Schedules {
		sc.SinceMs, sc.Paused = 0, false
		out[item{KindSchedule, name}] = settingsOf(sc)
	}
	for name, so := range s.Sources {
		out[item{KindSource, name}] = sourceSettings(so)
	}
	return out
}
