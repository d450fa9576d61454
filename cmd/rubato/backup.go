package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/backup"
	"github.com/rubato-faas/rubato/internal/console"
)

// backupFlags are the flags of "rubato backup" and "rubato restore".
type backupFlags struct {
	backup.Options
	output string
}

func (o *backupFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.Dir, "cluster", "rubato-cluster", "directory of \"rubato init\"")
	f.StringSliceVar(&o.NATS, "nats", nil,
		"URLs of your own NATS servers, like nats://USER:PASSWORD@10.0.0.1:4222, for clusters without \"rubato init\"")
	f.StringVar(&o.Creds, "creds", "", "with --nats: file with the credentials of a NATS user who may do everything")
	f.StringVar(&o.CA, "ca", "", "with --nats: PEM file of the servers' certificate authority")
	f.StringSliceVar(&o.Without, "without", nil, "names of edge sites to leave out, because they do not answer")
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
		s, err := do(cmd, a[0])
		if err != nil || s == nil {
			return err
		}
		return show(cmd, o.output, s, "FUNCTIONS\tOBJECTS\tMODEL PARTS\tPOLICY SETTINGS\tSIZE",
			oneRow(s.Functions, s.Objects, s.Models, s.Settings, console.Size(s.Bytes)))
	}
}

func newBackup() *cobra.Command {
	o := &backupFlags{}
	cmd := &cobra.Command{
		Use: "backup FILE", Short: "Save a cluster's functions, objects and keys to a file", Args: cobra.ExactArgs(1),
		Long: `backup saves a running cluster to FILE: functions with their code, versions and aliases, policy settings, input
objects, also those of edge sites, the shared model, and the folder of "rubato init" with its keys. It leaves out
asynchronous calls. "rubato restore" reads the file. If FILE is "-", backup writes to standard output.

Run it where the folder of "rubato init" is. Keep FILE as private as that folder: who has it can do everything in the
cluster.`,
		Example: "  rubato backup rubato-$(date +%F).tar\n  rubato backup rubato.tar --without shop\n" +
			"  rubato backup rubato.tar --nats nats://admin:secret@10.0.0.1:4222",
		RunE: o.run(o.save),
	}
	o.add(cmd)
	return cmd
}

func (o *backupFlags) save(cmd *cobra.Command, file string) (*backup.Summary, error) {
	switch {
	case file != stdio:
		return backup.SaveFile(cmd.Context(), file, &o.Options)
	case console.IsTerminal(cmd.OutOrStdout()):
		return nil, usage("standard output is a terminal, and a backup contains keys: redirect it, or name a file")
	}
	return backup.Save(cmd.Context(), takeStdout(cmd), &o.Options)
}

func newRestore() *cobra.Command {
	o := &backupFlags{}
	cmd := &cobra.Command{
		Use: "restore FILE", Short: "Bring a backup back into a running cluster", Args: cobra.ExactArgs(1),
		Long: `restore reads a file of "rubato backup" into a running cluster. It first checks the whole file, and says what it
will write. If the cluster has other functions, objects or settings, it changes nothing, unless you allow it with
--overwrite. Even then it deletes nothing that the backup does not have. If FILE is "-", it reads standard input.

If the folder of "rubato init" is lost, restore first writes that folder. Then start the machines with its files, and
give the same command again.

If etcd has lost its data, too, raise etcd.generation on all schedulers.`,
		Example: "  rubato restore rubato.tar --dry-run\n  rubato restore rubato.tar",
		RunE:    o.run(o.restore),
	}
	o.add(cmd)
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "check the file, and only say what would be written")
	cmd.Flags().BoolVar(&o.Overwrite, "overwrite", false,
		"also write into a cluster that is not empty: what the backup has replaces what has the same name")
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
