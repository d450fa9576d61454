package manifest

import (
	"strings"
	"time"

	"github.com/rubato-faas/rubato/internal/cli/rollout"
)

// Rollout is the file's block of that name.
type Rollout struct {
	Waves      rollout.Waves
	Bake       *time.Duration
	Ignored    []string
	SlowMargin *time.Duration
	Atomic     bool
}

var rolloutKeys = []key{
	{"waves", kindList, "sites, regions, patterns and shares, in the order in which they get new versions"},
	{"bake", "duration", "how long each wave is watched at least"},
	{"ignore-zone", kindList, "zones, sites and patterns whose numbers do not count"},
	{"slow-margin", "duration", "by how much a run time must grow to count"},
	{"atomic", kindBool, "replace a rollout in progress, and abort this one if the command gives up or gets a signal"},
}

func (f *File) rollout(p pair) (r Rollout) {
	e := f.entry(p, rolloutKeys)
	for _, s := range e.Settings {
		var err error
		switch s.Key {
		case "waves":
			r.Waves, err = rollout.ParseWaves(strings.Join(s.Values, ","))
		case "bake":
			r.Bake, err = rollout.ParseDuration(s.Values[0])
		case "slow-margin":
			r.SlowMargin, err = rollout.ParseDuration(s.Values[0])
		case "atomic":
			r.Atomic = s.Values[0] == "true"
		default:
			r.Ignored = s.Values
		}
		if err != nil {
			f.Reject(&e, s.Line, "%s: %v", s.Key, err)
		}
	}
	if r.Waves == nil && !e.Broken {
		f.Reject(&e, e.Line, "want the key waves")
	}
	return r
}

// Replaces reports whether the change is a new version of an existing function. Only such changes take waves.
func Replaces(c Change) bool { return c.Deploy && c.Action != Create }
