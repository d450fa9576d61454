package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/doctor"
)

// doctorOptions names the cluster of the flags, which g.client must have checked.
func (g *globals) doctorOptions() *doctor.Options {
	roots, _ := g.roots()
	return &doctor.Options{
		Gateways: strings.Split(g.server, ","), TokenSource: g.currentToken, Tenant: g.tenant, Roots: roots,
	}
}

func newDoctor(g *globals) *cobra.Command {
	var nats []string
	cmd := &cobra.Command{
		Use: "doctor", Short: "Diagnose cluster problems and suggest fixes", Args: cobra.NoArgs,
		Long: `Run health checks through every gateway in --server: unreachable components, version and clock
skew, certificates, disks, permissions, storage capacity and replication, model servers, and function versions
that run without isolation. The checks are read-only and require an operator token. If a node has the
setting untrusted_tenants, they also list what each node leaves open to such tenants.

A PROBLEM needs action now and a WARNING soon. A NOTE is informational. The exit code is 1 if there is a
problem or a warning.`,
		Example:     "  rubato doctor\n  rubato doctor --nats http://10.0.0.1:8222 -o json",
		Annotations: map[string]string{anyTenant: "yes"},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := g.client(); err != nil { // checks the flags
				return err
			}
			o := g.doctorOptions()
			o.NATS = nats
			ctx, cancel := g.withTimeout(cmd.Context())
			defer cancel()
			d := doctor.Run(ctx, o)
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
		"NATS monitoring URLs, such as http://10.0.0.1:8222, to check that the servers sync every write")
	return cmd
}
