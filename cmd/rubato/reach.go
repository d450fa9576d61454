package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// reachTimeout limits the wait for schedulers that run, and have not saved a change yet.
const reachTimeout = 10 * time.Second

// awaitReach waits until a change of a tenant, a token or an issuer has reached all connected zones, and warns about
// the others on standard error. The change itself has succeeded, so that is no error.
func awaitReach(ctx context.Context, cmd *cobra.Command, c *client.Client, revision uint64) error {
	pending := func(u client.Unreached) bool { return u.State == admin.ReachPending }
	for started := time.Now(); ; {
		r, err := c.Reach(ctx, revision) // the gateway waits
		if err != nil {
			_, err = fmt.Fprintf(cmd.ErrOrStderr(), "warning: the change is stored, but no zone has confirmed it: %v\n", err)
			return err
		}
		if !slices.ContainsFunc(r.Unreached, pending) || time.Since(started) > reachTimeout {
			printUnreached(cmd.ErrOrStderr(), r.Unreached)
			return nil
		}
	}
}

// unreachedMeans says what follows from each state.
var unreachedMeans = map[string]string{
	admin.ReachPending: "it has not saved the change yet, and may lose it in a restart. Check its log and its disk, and that " +
		"it runs " + wire.OldestRelease + " or later",
	admin.ReachSilent:   "it does not respond. If it still runs, the previous state applies there until it reconnects",
	admin.ReachDiverged: "it may miss changes since the coordinators were restored: see rubato doctor",
	admin.ReachOffline:  "it is offline. The previous state applies there until it reconnects",
	admin.ReachForgotten: "it has been offline for more than a day. Unless it was removed, the previous state applies " +
		"there until it reconnects",
}

func printUnreached(w io.Writer, all []client.Unreached) {
	for _, u := range all {
		who := "zone " + u.Zone
		if u.Scheduler != "" {
			who = fmt.Sprintf("scheduler %s of %s", u.Scheduler, who)
		}
		fmt.Fprintf(w, "warning: the change has not reached %s: %s.\n", who, cmp.Or(unreachedMeans[u.State], u.State))
	}
}
