package backup

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/cli/setup"
)

// keepSources leaves out the sources whose names belong to other sources in the cluster. Their IDs tell: replacing one
// would discard its position and its spooled messages.
func (r *restorePlan) keepSources(existing savedResources) {
	for _, key := range slices.Sorted(maps.Keys(r.resources)) {
		saved, old := r.resources[key], existing[key]
		if saved.Source != nil && old.Source != nil && saved.Source.ID != old.Source.ID {
			delete(r.resources, key)
			r.keptSources = append(r.keptSources, saved.Tenant+"/"+saved.Name)
		}
	}
}

// stopTriggers is for a restore with Options.NoSources.
func (s savedResources) stopTriggers() {
	for key, r := range s {
		if r.Source != nil {
			delete(s, key)
		} else if r.Schedule != nil {
			r.Schedule.Paused = true
		}
	}
}

// checkTriggers asks for a choice if a plan would start sources or schedules, and the cluster of the backup may still
// run them.
func (o *Options) checkTriggers(f io.ReadSeeker, ix *index, plan *restorePlan) error {
	starts := func(r api.Resource) bool { return r.Source != nil || r.Schedule != nil && !r.Schedule.Paused }
	if o.Sources || o.NoSources || len(plan.resources.sorted(starts)) == 0 {
		return nil
	}
	if isSame, err := o.isSameCluster(f, ix); isSame || err != nil {
		return err
	}
	return fmt.Errorf("%w: nothing was written: if the cluster of this backup still runs, the copy would take messages "+
		"from its sources, and repeat its schedules. Add --no-sources for a drill, or --sources if that cluster is gone",
		ErrUsage)
}

// isSameCluster reports whether the cluster directory has the keys and the servers' addresses of the backup's.
func (o *Options) isSameCluster(f io.ReadSeeker, ix *index) (bool, error) {
	if len(o.NATS) > 0 {
		return false, nil
	}
	saved := map[string][]byte{}
	err := ix.each(f, func(e *entry, r io.Reader) (err error) {
		if e.Kind == kindFile && slices.Contains(setup.IdentityFiles, e.Key) {
			saved[e.Key], err = io.ReadAll(r)
		}
		return err
	})
	return setup.HasIdentity(o.Dir, saved), err
}

func (r *restorePlan) printSources(w io.Writer) {
	if n := r.resources.count(api.KindSource); n > 0 {
		fmt.Fprintf(w, "also to write: sources %d, which continue at their brokers' positions; spooled MQTT messages "+
			"are not in a backup\n", n)
	}
	if len(r.keptSources) > 0 {
		fmt.Fprintf(w, "skipped: the sources %s, because the cluster has others with these names. To restore one, "+
			"first remove the cluster's\n", abbreviate(r.keptSources))
	}
}
