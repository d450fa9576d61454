//go:build linux

package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/daemons"
)

// untrustedOptions are the flags that prepare a cluster for untrusted tenants.
type untrustedOptions struct{ on, noGVisor bool }

func (o *untrustedOptions) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.on, "untrusted-tenants", false, "give all nodes safe settings for untrusted code, with gVisor")
	cmd.Flags().BoolVar(&o.noGVisor, "no-gvisor", false, "with --untrusted-tenants: use the other safe settings only")
}

// plan returns nil without --untrusted-tenants.
func (o *untrustedOptions) plan() (*setup.Untrusted, error) {
	switch {
	case !o.on && o.noGVisor:
		return nil, usage("--no-gvisor needs --untrusted-tenants: gVisor is off by default")
	case !o.on:
		return nil, nil
	case o.noGVisor:
		return &setup.Untrusted{Limits: true}, nil
	}
	return &setup.Untrusted{GVisor: daemons.DefaultGVisor, Limits: true}, nil
}

// printNodeNeeds says what the machines of a cluster for untrusted tenants need before they start.
func printNodeNeeds(cmd *cobra.Command, c *setup.Cluster) {
	if u := c.Plan.Untrusted; u != nil && u.GVisor != "" {
		fmt.Fprintln(cmd.OutOrStdout(), "Nodes start only with gVisor and cgroups. First install it on each, on Debian:\n"+
			"  apt install runsc")
	}
}
