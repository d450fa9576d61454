//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/backup"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

// backupFlags are the flags of "rubato backup" and "rubato restore".
type backupFlags struct {
	backup.Options
	output      string
	finish, yes bool
}

func (o *backupFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.Dir, "cluster", "rubato-cluster", `cluster directory written by "rubato init"`)
	f.StringSliceVar(&o.NATS, "nats", nil,
		`NATS server URLs, such as nats://USER:PASSWORD@10.0.0.1:4222, for clusters not created by "rubato init"`)
	f.StringVar(&o.Creds, "creds", "", "with --nats: credentials file of a NATS user with full permissions")
	f.StringVar(&o.CA, "ca", "", "with --nats: CA certificate (PEM) of the NATS servers")
	f.StringSliceVar(&o.Without, "without", nil, "edge sites to skip, as names or patterns such as 'shop-*'")
	_ = cmd.MarkFlagDirname("cluster") // the flag exists
	addOutput(cmd, &o.output)
}

// run runs a backup or a restore, and prints its summary if there is one.
func (o *backupFlags) run(do func(cmd *cobra.Command, file string) (*backup.Summary, error)) runFunc {
	return func(cmd *cobra.Command, a []string) error {
		if err := checkOutput(o.output); err != nil {
			return err
		}
		o.Progress = cmd.ErrOrStderr()
		if o.finish {
			return backup.Finish(cmd.Context(), &o.Options, func() error {
				if o.yes {
					return nil
				}
				return askConsent(cmd, "Finish the restore?")
			})
		}
		s, err := do(cmd, a[0])
		if s == nil {
			return err
		}
		const heading = "FUNCTIONS\tOBJECTS\tMODEL PARTS\tPOLICY SETTINGS\tSIZE\tSCHEDULES\tSECRETS\tTENANTS\tTOKENS" +
			"\tSOURCES\tUNREACHED SITES"
		return errors.Join(err, show(cmd, o.output, s, heading, oneRow(s.Functions, s.Objects, s.Models, s.Settings,
			console.Size(s.Bytes), s.Schedules, s.Secrets, s.Tenants, s.Tokens, s.Sources, len(s.Unreached))))
	}
}

func newBackup() *cobra.Command {
	o := &backupFlags{}
	cmd := &cobra.Command{
		Use: "backup FILE", Short: "Back up a cluster's functions, objects and keys to a " +
			"file", Args: cobra.ExactArgs(1),
		Long: `Back up a running cluster to FILE, or to standard output if FILE is "-". Run it where the
cluster directory of "rubato init" is, and restore with "rubato restore".

The backup contains functions (code, versions, aliases and limits), schedules, sources, secrets, dead letters,
policy settings, input objects including those of edge sites, tenants, tokens, issuers, usage and audit records,
the shared model, and the cluster directory with its keys. It does not contain asynchronous calls, or the MQTT
messages that sources have spooled.

Joined sites that accept no connection are skipped, and -o json names them. If an earlier backup has reached one of
them, the file is written, but the exit code is 1.

Protect FILE like the cluster directory: it grants full access to the cluster.`,
		Example: "  rubato backup rubato-$(date +%F).tar\n  rubato backup rubato.tar --without shop\n" +
			"  rubato backup rubato.tar --nats nats://admin:secret@10.0.0.1:4222",
		RunE: o.run(o.save),
	}
	o.add(cmd)
	return cmd
}

func (o *backupFlags) save(cmd *cobra.Command, file string) (*backup.Summary, error) {
	switch {
	case file != input.Stdio:
		return backup.SaveFile(cmd.Context(), file, &o.Options)
	case console.IsTerminal(cmd.OutOrStdout()):
		return nil, usage("standard output is a terminal, and a backup contains keys: redirect the output or specify " +
			"a file")
	}
	return backup.Save(cmd.Context(), takeStdout(cmd), &o.Options)
}

func newRestore() *cobra.Command {
	o := &backupFlags{}
	cmd := &cobra.Command{
		Use: "restore FILE", Short: "Restore a backup into a running cluster",
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case !o.finish:
				return cobra.ExactArgs(1)(cmd, args)
			case len(args) > 0:
				return usage("--finish takes no file: restore the file first, and finish afterwards")
			}
			return nil
		},
		Long: `Restore a backup from FILE, or from standard input if FILE is "-", into a running cluster. The
whole file is verified first, and a summary of the changes is printed.

If the cluster has other functions, objects or settings, nothing is written unless you pass --overwrite. A
restore never deletes what the backup does not contain.

A restore undoes no revocation, lifts no suspension, and restores nothing of a deleted tenant. It lists the tokens
and issuers that it activates. It first locks out the sites and machines that "rubato revoke" has recorded in the
cluster directory, also if the backup is older.

Sources continue at their brokers' positions. Two clusters with the same source take messages from each other,
and both run its schedules. So unless the cluster has the keys and addresses of the backup's, choose --no-sources
for a copy of a running cluster, or --sources if that is gone.

If the cluster directory of "rubato init" is missing, only that directory is restored. Start the machines with
its files, then run the command again. If etcd also lost its data, increase etcd.generation on all schedulers.

If the coordinators had lost their data, joined sites keep what they run, and get no changes. Deploy again what is
newer than the backup, and then run this command with --finish instead of FILE.`,
		Example: "  rubato restore rubato.tar --dry-run\n  rubato restore rubato.tar\n  rubato restore --finish",
		RunE:    o.run(o.restore),
	}
	o.add(cmd)
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "verify the backup and print the changes without applying them")
	cmd.Flags().BoolVar(&o.finish, "finish", false, "make joined sites follow the restored hub, and drop what it lacks")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "with --finish: do not ask for confirmation")
	cmd.Flags().BoolVar(&o.NoSources, "no-sources", false, "restore no sources, and pause the schedules")
	cmd.Flags().BoolVar(&o.Sources, "sources", false, "start sources and schedules, also in another cluster")
	cmd.MarkFlagsMutuallyExclusive("sources", "no-sources")
	cmd.Flags().StringVar(&o.HubKey, "hub-key", "",
		"file of the hub key, which signs changes of tenants and tokens (default: that in the cluster directory)")
	cmd.Flags().BoolVar(&o.Overwrite, "overwrite", false,
		"restore into a non-empty cluster, replacing items with the same name")
	return cmd
}

func (o *backupFlags) restore(cmd *cobra.Command, file string) (*backup.Summary, error) {
	seekable, cleanup, err := regular(cmd.InOrStdin(), file)
	if err != nil {
		return nil, err
	}
	defer cleanup()
	f, err := os.Open(seekable)
	if err != nil {
		return nil, fmt.Errorf("read backup: %w", err)
	}
	defer func() { _ = f.Close() }()
	return backup.Restore(cmd.Context(), f, file, &o.Options)
}
