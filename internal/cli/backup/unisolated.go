package backup

import (
	"fmt"
	"io"

	"github.com/rubato-faas/rubato/api"
)

// keepUnisolated lets a version that was stored without isolation run as before. The
// coordinators would isolate it, like each new deployment.
func keepUnisolated(v *api.Function) {
	if v.Runtime == api.RuntimeProcess && !v.Isolated && v.Isolation == "" {
		v.Isolation = api.IsolationProcess
	}
}

// clearDefaults clears the fields that a restore changes in such a version, so that
// it equals its restored copy.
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
