package manifest

import (
	"fmt"
	"maps"
	"slices"
)

// trigger is what sources and schedules have in common: each calls a function, and can belong to an application.
type trigger struct {
	item
	function, app string
}

// triggers returns the sources and then the schedules, by name.
func (s *State) triggers() (out []trigger) {
	for _, name := range slices.Sorted(maps.Keys(s.Sources)) {
		out = append(out, s.trigger(KindSource, name))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Schedules)) {
		out = append(out, s.trigger(KindSchedule, name))
	}
	return out
}

func (s *State) trigger(kind, name string) trigger {
	target, app := s.Schedules[name].Function, s.Schedules[name].App
	if kind == KindSource {
		target, app = s.Sources[name].Function, s.Sources[name].App
	}
	return trigger{item{kind, name}, functionOf(target), app}
}

// warnOfPause is needed because a plan neither pauses nor resumes.
func (p *Plan) warnOfPause(kind, name string, paused bool) {
	if paused {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s %s stays paused (rubato %[1]s resume %[2]s resumes it)", kind, name))
	}
}

// checkCount reports the first of the file's triggers of a kind that the tenant has no capacity for. A plan deletes
// last, so those that it prunes count too.
func checkCount[V any](f *File, kind string, existing map[string]V, limit int) {
	n := len(existing)
	for _, e := range f.entries(kind) {
		if _, exists := existing[e.Name]; exists {
			continue
		}
		if n++; n > limit {
			f.Reject(e, e.Line, "a tenant can have at most %d %ss, and this one has %d before apply adds or prunes any",
				limit, kind, len(existing))
			return
		}
	}
}
