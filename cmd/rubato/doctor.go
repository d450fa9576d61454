package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/doctor"
	"github.com/rubato-faas/rubato/internal/console"
)

func newDoctor(g *globals) *cobra.Command {
	var nats []string
	cmd := &cobra.Command{
		Use: "doctor", Short: "Look for faults in the cluster, and say what to do", Args: cobra.NoArgs,
		Long: `doctor asks every gateway of --server about the cluster: which parts do not answer, whether releases and clocks
fit, certificates, disks, permissions, whether the data has room and replicas, and which versions of functions run
without isolation. It changes nothing. It needs an operator's token.

A PROBLEM needs you now, a WARNING soon, a NOTE not at all. The exit code is 1 if there is a problem or a warning.`,
		Example: "  rubato doctor\n  rubato doctor --nats http://10.0.0.1:8222 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := g.client(); err != nil { // checks the flags
				return err
			}
			roots, _ := g.roots() // client has checked it
			ctx, cancel := g.withTimeout(cmd.Context())
			defer cancel()
			d := doctor.Run(ctx, &doctor.Options{
				Gateways: strings.Split(g.server, ","), Token: g.bearer(), Tenant: g.tenant, Roots: roots, NATS: nats,
			})
			if err := showText(cmd, g.output, d, d.Text(console.Width(cmd.OutOrStdout()))); err != nil {
				return err
			}
			if n := d.ToDo(); n > 0 {
				return fmt.Errorf("findings that need attention: %d", n)
			}
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&nats, "nats", nil,
		"URLs of the monitoring ports of NATS servers, to check that they sync each write, e.g. http://10.0.0.1:8222")
	return cmd
}
