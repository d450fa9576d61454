package manifest

import (
	"strings"
	"time"

	"github.com/rubato-faas/rubato/internal/cli/rollout"
)

// Rollout is the file's block of that name.
type Rollout struct {
	Waves   rollout.Waves
	Bake    *time.Duration
	Ignored []string
}

var rolloutKeys = []key{
	{"waves", kindList, "sites, regions, patterns and shares, in the order in which they get new versions"},
	{"bake", "duration", "how long each wave is watched at least"},
	{"ignore-zone", kindList, "zones, sites and patterns whose numbers do not count"},
}

func (f *File) rollout(p pair) (r Rollout) {
	e := f.entry(p, rolloutKeys)
	for _, s := range e.Settings {
		var err error
		switch s.Key {
		case "waves":
			r.Waves, err = rollout.ParseWaves(strings.Join(s.Values, ","))
		case "bake":
			r.Bake, err = rollout.ParseBake(s.Values[0])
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
