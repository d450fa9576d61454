package backup

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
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

// dropSources is for a restore with Options.NoSources.
func (s savedResources) dropSources() {
	maps.DeleteFunc(s, func(_ string, r api.Resource) bool { return r.Kind == api.KindSource })
}

func (r *restorePlan) printSources(w io.Writer) {
	if n := r.resources.count(api.KindSource); n > 0 {
		fmt.Fprintf(w, "also to write: sources %d, which continue at their brokers' positions; spooled MQTT messages "+
			"are not in a backup\n", n)
		fmt.Fprintln(w, "warning: if the cluster of this backup still runs, both would use the same MQTT sessions, "+
			"Kafka groups and JetStream consumers, and each would miss messages. Stop it first, or use --no-sources")
	}
	if len(r.keptSources) > 0 {
		fmt.Fprintf(w, "skipped: the sources %s, because the cluster has others with these names. To restore one, "+
			"first remove the cluster's\n", abbreviate(r.keptSources))
	}
}
