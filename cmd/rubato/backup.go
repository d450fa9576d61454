package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/machine/setup"
	"github.com/rubato-faas/rubato/objectstore"
)

// backupOptions are the flags of "rubato backup" and "rubato restore".
type backupOptions struct {
	from      string // folder of "rubato init"
	nats      []string
	creds, ca string
	without   []string
	output    string
	dry       bool
	overwrite bool
}

func (o *backupOptions) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.from, "cluster", "rubato-cluster", "folder of \"rubato init\"")
	f.StringSliceVar(&o.nats, "nats", nil,
		"URLs of your own NATS servers, like nats://USER:PASSWORD@10.0.0.1:4222, for clusters without \"rubato init\"")
	f.StringVar(&o.creds, "creds", "", "with --nats: file with the credentials of a NATS user who may do everything")
	f.StringVar(&o.ca, "ca", "", "with --nats: PEM file of the servers' certificate authority")
	f.StringSliceVar(&o.without, "without", nil, "names of edge sites to leave out, because they do not answer")
	_ = cmd.MarkFlagDirname("cluster") // the flag exists
	addOutput(cmd, &o.output)
}

// backupSummary counts what a backup has, or what a restore has written.
type backupSummary struct {
	File      string    `json:"file"`
	Created   time.Time `json:"created"`
	Functions int       `json:"functions"`
	Settings  int       `json:"policy_settings"`
	Objects   int       `json:"objects"` // also artifacts
	Models    int       `json:"model_parts"`
	Bytes     int64     `json:"bytes"`
	Sites     []string  `json:"sites"`
}

func (s *backupSummary) count(e *archived) {
	switch e.Kind {
	case archivedObject:
		s.Objects++
	case archivedModel:
		s.Models++
	}
	s.Bytes += e.Bytes
}

func (o *backupOptions) show(cmd *cobra.Command, s *backupSummary) error {
	if o.output == "json" {
		return writeJSON(cmd.OutOrStdout(), s)
	}
	return table(cmd.OutOrStdout(), "FUNCTIONS\tOBJECTS\tMODEL PARTS\tPOLICY SETTINGS\tSIZE", func(row func(...any)) {
		row(s.Functions, s.Objects, s.Models, s.Settings, size(s.Bytes))
	})
}

func newBackup() *cobra.Command {
	o := &backupOptions{}
	cmd := &cobra.Command{
		Use: "backup FILE", Short: "Save a cluster's functions, objects and keys to a file", Args: cobra.ExactArgs(1),
		Long: `backup saves a running cluster to FILE: functions with their code, versions and aliases, policy settings, input
objects, also those of edge sites, the shared model, and the folder of "rubato init" with its keys. It leaves out
asynchronous calls. "rubato restore" reads the file. If FILE is "-", backup writes to standard output.

Run it where the folder of "rubato init" is. Keep FILE as private as that folder: who has it can do everything in the
cluster.`,
		Example: "  rubato backup rubato-$(date +%F).tar\n  rubato backup rubato.tar --without shop\n" +
			"  rubato backup rubato.tar --nats nats://admin:secret@10.0.0.1:4222",
		RunE: func(cmd *cobra.Command, a []string) error {
			if err := checkOutput(o.output); err != nil {
				return err
			}
			s, err := o.backup(cmd, a[0])
			if err != nil {
				return err
			}
			return o.show(cmd, s)
		},
	}
	o.add(cmd)
	return cmd
}

// backup writes the file under another name first, so that FILE is always a whole backup.
func (o *backupOptions) backup(cmd *cobra.Command, file string) (s *backupSummary, err error) {
	ctx, progress := cmd.Context(), cmd.ErrOrStderr()
	if file == stdio {
		if isTerminal(cmd.OutOrStdout()) {
			return nil, usage("standard output is a terminal, and a backup contains keys: redirect it, or name a file")
		}
	} else if _, err := os.Lstat(file); !errors.Is(err, fs.ErrNotExist) {
		return nil, usage("%s exists already: name a new file", file)
	}
	places, err := o.connect(ctx, progress)
	if err != nil {
		return nil, err
	}
	defer places.close()
	if file == stdio {
		return o.save(ctx, newArchive(takeStdout(cmd)), places, progress)
	}
	part := file + ".part"
	f, err := os.OpenFile(part, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("write backup: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(part))
		}
	}()
	if s, err = o.save(ctx, newArchive(f), places, progress); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("write backup: %w", err)
	}
	s.File = file
	return s, os.Rename(part, file)
}

func (o *backupOptions) save(
	ctx context.Context, to *archive, places reached, progress io.Writer,
) (*backupSummary, error) {
	s := &backupSummary{Created: to.index.Created, Sites: []string{}}
	if len(o.nats) == 0 {
		if err := to.folder(o.from); err != nil {
			return nil, err
		}
	}
	// The functions come first: their artifacts stay for a day, even if somebody deletes the functions now.
	saved, err := places[0].functions(ctx)
	if err != nil {
		return nil, err
	}
	to.index.Functions, to.index.Policy = saved.Functions, saved.Policy
	s.Functions, s.Settings = len(saved.Functions), countSettings(saved.Policy)
	var all []archived
	var bytes int64
	for _, p := range places {
		if p.site != "" {
			s.Sites = append(s.Sites, p.site)
		}
		found, err := p.list(ctx)
		if err != nil {
			return nil, err
		}
		for _, i := range found {
			all, bytes = append(all, archived{Kind: archivedObject, Site: p.site, Key: i.Key}), bytes+i.Bytes
		}
	}
	bar := newTransfer(progress, "saving", bytes)
	defer bar.done()
	for _, e := range all {
		if err := to.object(ctx, places.at(e.Site).objects, e, bar); err != nil {
			return nil, err
		}
	}
	pool, err := places[0].pool(ctx)
	if err != nil {
		return nil, err
	}
	if to.index.Pool = pool.Digest; pool.Version > 0 {
		parts, err := places[0].parts(ctx, to.index.Pool)
		if err != nil {
			return nil, err
		}
		for _, digest := range parts {
			e := archived{Kind: archivedModel, Key: objectstore.ModelKey(digest)}
			if err := to.object(ctx, places[0].models, e, bar); err != nil {
				return nil, err
			}
		}
	}
	for i := range to.index.Entries {
		s.count(&to.index.Entries[i])
	}
	return s, to.end()
}

func newRestore() *cobra.Command {
	o := &backupOptions{}
	cmd := &cobra.Command{
		Use: "restore FILE", Short: "Bring a backup back into a running cluster", Args: cobra.ExactArgs(1),
		Long: `restore reads a file of "rubato backup" into a running cluster. It first checks the whole file, and says what it
will write. If the cluster has other functions, objects or settings, it changes nothing, unless you allow it with
--overwrite. Even then it deletes nothing that the backup does not have. If FILE is "-", it reads standard input.

If the folder of "rubato init" is lost, restore first writes that folder. Then start the machines with its files, and
give the same command again.

If etcd has lost its data, too, raise etcd.generation on all schedulers.`,
		Example: "  rubato restore rubato.tar --dry-run\n  rubato restore rubato.tar",
		RunE: func(cmd *cobra.Command, a []string) error {
			if err := checkOutput(o.output); err != nil {
				return err
			}
			return o.restore(cmd, a[0])
		},
	}
	o.add(cmd)
	cmd.Flags().BoolVar(&o.dry, "dry-run", false, "check the file, and only say what would be written")
	cmd.Flags().BoolVar(&o.overwrite, "overwrite", false,
		"also write into a cluster that is not empty: what the backup has replaces what has the same name")
	return cmd
}

func (o *backupOptions) restore(cmd *cobra.Command, file string) error {
	ctx, say := cmd.Context(), cmd.ErrOrStderr()
	seekable, cleanup, err := regular(cmd.InOrStdin(), file)
	if err != nil {
		return err
	}
	defer cleanup()
	f, err := os.Open(seekable)
	if err != nil {
		return fmt.Errorf("read backup: %w", err)
	}
	defer func() { _ = f.Close() }()
	ix, err := checkArchive(ctx, f, say)
	if err != nil {
		return fmt.Errorf("%s: %w: nothing was written", file, err)
	}
	fmt.Fprintf(say, "%s is whole: a backup of %s\n", file, ix.Created.Format(time.RFC3339))
	if _, err := os.Stat(o.from); errors.Is(err, fs.ErrNotExist) && len(o.nats) == 0 {
		return o.restoreFolder(f, ix, say)
	}
	places, err := o.connect(ctx, say)
	if err != nil {
		return err
	}
	defer places.close()
	plan, err := places.compare(ctx, ix, o.without)
	if err != nil {
		return err
	}
	fmt.Fprint(say, plan)
	switch {
	case o.dry:
		return nil
	case len(plan.others) > 0 && !o.overwrite:
		return fmt.Errorf("%w: the cluster is not empty, so nothing was written: it has %s. "+
			"With --overwrite, the backup replaces what has the same name", api.ErrExists, some(plan.others))
	}
	s, err := places.write(ctx, f, ix, plan, say)
	if err != nil {
		return fmt.Errorf("the restore is not complete: give the command again, and add --overwrite if it then names functions "+
			"of this backup: %w", err)
	}
	s.File, s.Created = file, ix.Created
	fmt.Fprintf(say, "If etcd has lost its data, too, raise etcd.generation on all schedulers (now %d), and restart them. "+
		"With \"rubato site\", that is scheduler.etcd.generation in site.yaml.\n", places[0].generation)
	return o.show(cmd, s)
}

// restoreFolder writes the folder of "rubato init". Without it, nobody can start the machines or reach them.
func (o *backupOptions) restoreFolder(f io.ReadSeeker, ix *archiveIndex, say io.Writer) error {
	if !ix.has(archivedFile) {
		return usage("--cluster %s: there is no such folder, and the backup has none: name the servers with --nats", o.from)
	}
	if o.dry {
		fmt.Fprintf(say, "%s is missing: a restore would first write it\n", o.from)
		return nil
	}
	part, err := os.MkdirTemp(filepath.Dir(filepath.Clean(o.from)), ".rubato-restore-*") // so that a part never counts
	if err != nil {
		return fmt.Errorf("write %s: %w", o.from, err)
	}
	err = ix.each(f, func(e *archived, r io.Reader) error {
		if e.Kind != archivedFile {
			return nil
		}
		name := filepath.Join(part, filepath.FromSlash(e.Key))
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			return err
		}
		text, err := io.ReadAll(r)
		if err == nil && e.Key == setup.Client {
			text, err = setup.RelocateClient(text, o.from)
		}
		if err != nil {
			return err
		}
		return os.WriteFile(name, text, 0o600)
	})
	if err == nil {
		err = os.Rename(part, o.from)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", o.from, errors.Join(err, os.RemoveAll(part)))
	}
	_, err = fmt.Fprintf(say, "%s was missing, and is there again. Nothing else was written. Now copy the files to the "+
		"machines that have lost them, and start all machines. Then give this command again.\n", o.from)
	return err
}

// some lists the first few of many things.
func some(all []string) string {
	const most = 5
	if n := len(all) - most; n > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:most], ", "), n)
	}
	return strings.Join(all, ", ")
}
