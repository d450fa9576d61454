//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/cli/setup"
)

// revokeOptions are the flags of "rubato revoke".
type revokeOptions struct {
	out    string
	yes    bool
	getenv func(string) string
}

// lockoutPlanner plans a revocation of what a command's arguments name. reports are the machines that run.
type lockoutPlanner func(c *setup.Cluster, args []string, reports []api.Machine) (*setup.Lockout, error)

func newRevoke(getenv func(string) string) *cobra.Command {
	o := &revokeOptions{getenv: getenv}
	cmd := &cobra.Command{
		Use: "revoke", Short: "Lock a lost site or machine out of the cluster",
		Long: `Revoke the NATS users of a site or a machine, within seconds and without a restart. This cannot be
undone. Each command first shows what it locks out, what it cannot contain and what you must rotate.

The commands need the directory of "rubato init", and record each revocation there for "rubato restore".
They reach the hub as its client.env says, unless RUBATO_SERVER is set. See docs/guides/edge.md.`,
		Example: "  rubato revoke site shop\n  rubato revoke machine d",
	}
	cmd.PersistentFlags().StringVar(&o.out, "out", "rubato-cluster", "cluster directory")
	cmd.PersistentFlags().BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.AddCommand(&cobra.Command{
		Use: "site NAME", Short: "Lock out an edge site or a region", Args: cobra.ExactArgs(1),
		Long: `Lock out all machines of an edge site or a region, retire its zones, and remove it from the
cluster directory. Its replacement needs another name. For a site that is revoked already, the command
sends the same revocation again.`,
		Example: "  rubato revoke site shop",
		RunE: o.run(func(c *setup.Cluster, a []string, _ []api.Machine) (*setup.Lockout, error) {
			return c.LockOutSite(a[0])
		}),
	}, &cobra.Command{
		Use: "machine NAME", Short: "Lock out a machine or a pool", Args: cobra.ExactArgs(1),
		Long: `Lock out a machine, or all machines of a pool. A majority of the servers must remain. The machine
stays in the cluster directory, and "rubato init renew" writes the files for its replacement.`,
		Example: "  rubato revoke machine d",
		RunE: o.run(func(c *setup.Cluster, a []string, reports []api.Machine) (*setup.Lockout, error) {
			return c.LockOutMachine(a[0], reports)
		}),
	}, &cobra.Command{
		Use: "earlier", Short: "Lock out all users from before the last renewal", Args: cobra.NoArgs,
		Long: `Revoke all NATS users that were issued before the last "rubato init renew". Releases up to 0.6.0
did not record users, so do this once after an upgrade: renew, copy the files, and revoke. The command
first lists the machines that do not report new files, including those that are offline.`,
		Example: "  rubato revoke earlier",
		RunE: o.run(func(c *setup.Cluster, _ []string, reports []api.Machine) (*setup.Lockout, error) {
			return c.LockOutEarlier(reports)
		}),
	})
	return cmd
}

// hubOf returns the settings with which a command reaches a cluster: those of the environment if it names a server.
func hubOf(c *setup.Cluster, getenv func(string) string) *globals {
	if getenv("RUBATO_SERVER") == "" {
		getenv = c.Getenv
	}
	return &globals{
		getenv: getenv, server: getenv("RUBATO_SERVER"), ca: getenv("RUBATO_CA"),
		output: "table", timeout: defaultTimeout,
	}
}

func (o *revokeOptions) run(plan lockoutPlanner) runFunc {
	return func(cmd *cobra.Command, args []string) error {
		cluster, err := setup.Open(o.out, time.Now(), 0)
		if err != nil {
			return asUsage(err)
		}
		var l *setup.Lockout
		hub := hubOf(cluster, o.getenv)
		if len(args) > 0 {
			hub.server = cluster.Avoiding(hub.server, args[0])
		}
		err = hub.withClient(cmd, func(ctx context.Context, c *client.Client) error {
			reports, err := c.Machines(ctx, cmd.Name() == "earlier")
			if err != nil {
				return err
			}
			l, err = plan(cluster, args, reports)
			if err != nil {
				return asUsage(err)
			}
			describeLockout(ctx, cmd.OutOrStdout(), hub, c, l)
			return nil
		})
		if err == nil && !o.yes {
			err = askConsent(cmd, "Revoke? This cannot be undone.")
		}
		if err != nil {
			return err
		}
		return hub.withClient(cmd, func(ctx context.Context, c *client.Client) error {
			revision, err := storeRevocation(ctx, c, l)
			if err != nil {
				return err
			}
			err = cluster.Revoked(l) // before the wait, which the operator may interrupt
			awaitLockout(ctx, cmd, c, l, revision)
			return err
		})
	}
}

// storeRevocation sends as many requests as the keys need, and returns the highest revision.
func storeRevocation(ctx context.Context, c *client.Client, l *setup.Lockout) (last uint64, _ error) {
	for _, part := range l.Parts() {
		revision, err := c.Revoke(ctx, part)
		if err != nil {
			return 0, err
		}
		last = max(last, revision)
	}
	return last, nil
}

// lockoutTimeout limits the wait for servers, which report every 5 s, and for revoked zones to fall silent.
const lockoutTimeout = 15 * time.Second

// awaitLockout waits for the servers and retires the zones. It warns of those that remain.
func awaitLockout(ctx context.Context, cmd *cobra.Command, c *client.Client, l *setup.Lockout, revision uint64) {
	fmt.Fprintln(cmd.OutOrStdout(), "Revoked. Waiting for the servers to confirm it.")
	ctx, cancel := context.WithTimeout(ctx, lockoutTimeout)
	defer cancel()
	unreached, zones := slices.Clone(l.Servers), slices.Clone(l.Zones)
	for range tasks.Poll(ctx, time.Second/2) {
		reports, _ := c.Machines(ctx, false) // without them, the servers stay unreached
		for _, m := range reports {
			if m.Credentials != nil && m.Credentials.Enforced >= revision {
				unreached = slices.DeleteFunc(unreached, func(name string) bool { return name == m.Name })
			}
		}
		zones = slices.DeleteFunc(zones, func(zone string) bool {
			err := c.ForgetZone(ctx, zone)
			return err == nil || errors.Is(err, api.ErrNotFound)
		})
		if len(unreached)+len(zones) == 0 {
			break
		}
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%d of %d servers enforce it.\n", len(l.Servers)-len(unreached), len(l.Servers))
	for _, name := range unreached {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: server %s was not reached. It accepts these users until it "+
			"is connected and runs this release\n", name)
	}
	for _, zone := range zones {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: zone %s still reports, so it was not retired\n", zone)
	}
}
