package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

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

// versionsSingly reads functions from a leader of 0.10.0, with a request for each.
func (s *site) versionsSingly(
	ctx context.Context, ids []string, published map[string]api.Published,
) (all []savedFunction, _ error) {
	for _, id := range ids {
		versions, err := query[[]api.Function](ctx, s, "versions", id)
		if err != nil {
			return nil, err
		}
		p := published[id]
		f := savedFunction{Versions: versions, Aliases: p.Aliases, Controls: p.Controls}
		for i := range p.Versions {
			f.Published = append(f.Published, p.Versions[i].Version)
		}
		all = append(all, f)
	}
	return all, nil
}

// targetRetryInterval is how long a restore chooses no version numbers after the coordinators have rejected one.
const targetRetryInterval = time.Minute

// putVersion deploys a version with at least the number want, and returns its number. last is the function's highest
// number, as far as it is known.
//
// Choosing a number needs version 10 of the log. While a coordinator may not read that, the version is deployed until
// it has its number. If the same command succeeds without the number, then the number was the reason for a rejection.
func (s *site) putVersion(ctx context.Context, put catalog.Command, last, want uint64) (uint64, error) {
	for {
		put.Target = 0
		if want > last+1 && time.Now().UnixMilli() >= s.noTargetUntilMs.Load() {
			put.Target = want
		}
		got, err := s.change(ctx, put)
		if put.Target != 0 && errors.Is(err, api.ErrInvalid) {
			rejection := err
			put.Target = 0
			got, err = s.change(ctx, put)
			if err == nil {
				s.suspendTargets(rejection)
			}
		}
		if err != nil || got >= want {
			return got, err
		}
		last = got
	}
}

func (s *site) suspendTargets(reason error) {
	earlier := s.noTargetUntilMs.Swap(time.Now().Add(targetRetryInterval).UnixMilli())
	if earlier == 0 { // the progress bar overwrites the empty line
		fmt.Fprintf(s.progress, "warning: the restore continues slowly, with one change for each version number, "+
			"until all coordinators are upgraded and running. Their reply was: %v\n\n", reason)
	}
}
