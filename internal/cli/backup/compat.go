package backup

import (
	"fmt"
	"io"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// logBeforeArchives is how far the version of backups trails that of the log: their first came with log version 3.
const logBeforeArchives = 2

// version returns the oldest format that has everything. So an older release rejects a backup if its restore would drop
// something.
func (c *savedCatalog) version() int {
	log := logBeforeArchives + 1
	for _, r := range c.Resources {
		log = max(log, (&catalog.Entry{Resource: &r}).SavedFrom())
	}
	for _, f := range c.Functions {
		saved := &catalog.FunctionVersions{Versions: f.Versions, Aliases: f.Aliases, Controls: f.Controls}
		log = max(log, (&catalog.Entry{Function: saved}).SavedFrom())
	}
	return log - logBeforeArchives
}

// keepUnisolated lets a version that releases 9486494 and c1c5be32 stored without isolation run as before. The
// coordinators would isolate it, like each new deployment.
func keepUnisolated(v *api.Function) {
	if v.Runtime == api.RuntimeProcess && !v.Isolated && v.Isolation == "" {
		v.Isolation = api.IsolationProcess
	}
}

// clearDefaults clears the fields that a restore changes in versions of releases 9486494 and c1c5be32, so that such a
// version equals its restored copy.
func clearDefaults(v *api.Function) {
	if v.HoldMemory, v.Isolated = false, false; v.Isolation == api.IsolationProcess {
		v.Isolation = ""
	}
}

// warnUnisolated names the versions that keepUnisolated will change.
func warnUnisolated(w io.Writer, functions []savedFunction) {
	var names []string
	for i := range functions {
		for _, v := range functions[i].Versions {
			if unisolated, requested := v.Unisolated(v.Runtime); unisolated && !requested {
				names = append(names, fmt.Sprintf("%s:%d", v.ID(), v.Version))
			}
		}
	}
	if len(names) > 0 {
		fmt.Fprintf(w, "warning: these versions ran without isolation, and are restored with --isolation process: %s. "+
			"To isolate a function, deploy it again with --isolation \"\"\n", abbreviate(names))
	}
}
