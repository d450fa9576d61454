package main

import (
	"context"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

func newRollback(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "rollback NAME", Short: "Go back to the previous version of a function", Args: cobra.ExactArgs(1),
		ValidArgsFunction: g.functionNames,
		Long: `rollback deploys the code and the settings of the previous version again, as a new version. Running calls
finish with the version they started with. A second rollback undoes the first one.`,
		Example: "  rubato rollback wordcount",
		RunE: func(cmd *cobra.Command, a []string) error {
			return g.within(cmd, func(ctx context.Context, c *client.Client) error {
				var known []client.Function
				if err := c.Look(ctx, "functions/"+url.PathEscape(a[0])+"/versions", &known); err != nil {
					return err
				}
				if len(known) < 2 {
					return fmt.Errorf("%w: %s has no previous version", api.ErrNotFound, a[0])
				}
				f, err := deployVersion(ctx, cmd, c, known[len(known)-2])
				if err != nil {
					return err
				}
				return showDeployed(cmd, g, f)
			})
		},
	}
}
