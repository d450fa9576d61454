package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
)

func newRestart(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "restart NAME", Short: "Replace a function's sandboxes in all zones", Args: wholeFunction,
		ValidArgsFunction: g.functionNames,
		Long: `Replace the sandboxes of all versions of a function, for example to drop stale connections or cached data.
Running calls complete, and later ones start new sandboxes. Idle WebSockets and streams close after 30 s.

Nothing is deployed, so versions and aliases stay. Unlike a deployment, a restart does not check that the
function still starts.`,
		Example: "  rubato restart orders",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			rollout, err := c.Restart(ctx, a[0])
			if err != nil {
				return err
			}
			return showRollout(cmd, g, &rollout, "Calls of "+a[0]+" now get new sandboxes.")
		}),
	}
}

func newPrivate(g *globals) *cobra.Command {
	var undo bool
	cmd := &cobra.Command{
		Use: "private NAME", Short: "Require a token for all versions of a function", Args: wholeFunction,
		ValidArgsFunction: g.functionNames,
		Long: `Close a function to callers without a token. This covers all its versions and aliases, whereas
deploy --public=false leaves published versions as they are.

Versions and aliases stay. The function remains private across deployments and rollbacks, until --undo.`,
		Example: "  rubato private api\n  rubato private api --undo",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			rollout, err := c.SetPrivate(ctx, a[0], !undo)
			if err != nil {
				return err
			}
			if undo {
				return showRollout(cmd, g, &rollout, "Versions of "+a[0]+" that were deployed with --public are public.")
			}
			return showRollout(cmd, g, &rollout, "All versions of "+a[0]+" require a token.")
		}),
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "open the versions that were deployed with --public again")
	return cmd
}

// wholeFunction accepts one argument: the name of a function, without a version or an alias.
func wholeFunction(cmd *cobra.Command, a []string) error {
	if err := cobra.ExactArgs(1)(cmd, a); err != nil {
		return err
	}
	if name, _, qualified := strings.Cut(a[0], ":"); qualified {
		return usage("%s applies to all versions and aliases: use the name %q", cmd.Name(), name)
	}
	return nil
}

func showRollout(cmd *cobra.Command, g *globals, r *client.Rollout, effect string) error {
	for _, warning := range r.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", console.OneLine(warning))
	}
	if g.output == "json" {
		return writeJSON(cmd.OutOrStdout(), r)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s Confirmed by: %s.\n", effect, cmp.Or(strings.Join(r.Zones, ", "), "no zone"))
	return nil
}
