package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/setting"
)

// Restore checks the backup in f, prints a plan, and carries it out. name is the file's name for messages. The summary
// is nil if the cluster was not changed: after a dry run, or if the directory of "rubato init" had to be written first.
func Restore(ctx context.Context, f *os.File, name string, o *Options) (*Summary, error) {
	ix, err := checkArchive(ctx, f, o.Progress)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: nothing was written", name, err)
	}
	fmt.Fprintf(o.Progress, "%s is intact: a backup of %s\n", name, ix.Created.Format(time.RFC3339))
	if _, err := os.Stat(o.Dir); errors.Is(err, fs.ErrNotExist) && len(o.NATS) == 0 {
		return nil, o.restoreDir(f, ix)
	}
	hubKey, err := o.readHubKey()
	if err != nil {
		return nil, err
	}
	all, err := o.connect(ctx, true)
	if err != nil {
		return nil, err
	}
	defer all.close()
	all.hub().hubKey = hubKey
	if o.NoSources {
		ix.Resources.stopTriggers()
	}
	revokedSites, err := o.addRevocations(ix)
	if err != nil {
		return nil, err
	}
	skipped := revokedSites
	for i := range ix.Entries {
		if site := ix.Entries[i].Site; o.skips(site) {
			skipped = append(skipped, site)
		}
	}
	slices.Sort(skipped)
	plan, err := all.compare(ctx, ix, slices.Compact(skipped))
	if err != nil {
		return nil, err
	}
	fmt.Fprint(o.Progress, plan)
	if len(o.unreached) > 0 {
		fmt.Fprintf(o.Progress, "warning: these sites accept no connection, and may have newer items than the backup: %s\n",
			strings.Join(o.unreached, ", "))
	}
	switch {
	case len(plan.access.write) > 0 && hubKey.Empty():
		return nil, errNoHubKey
	case o.DryRun:
		return nil, nil
	case len(plan.others) > 0 && !o.Overwrite:
		return nil, fmt.Errorf("%w: the cluster is not empty, so nothing was written: it has %s. Use --overwrite to "+
			"replace items with the same name", api.ErrExists, abbreviate(plan.others))
	}
	if err := o.checkTriggers(f, ix, plan); err != nil {
		return nil, err
	}
	s, err := all.write(ctx, f, ix, plan, o.Progress)
	if err != nil {
		return nil, fmt.Errorf("the restore is incomplete: run the command again, and add --overwrite if it then "+
			"lists functions from this backup: %w", err)
	}
	if s.Audit, err = all.hub().restoreAudit(ctx, ix.Audit); err != nil {
		return nil, fmt.Errorf("the restore is incomplete: run the command again: %w", err)
	}
	if err := o.restoreKeys(f, ix); err != nil {
		return nil, fmt.Errorf("the restore lacks only the key for secrets: %w", err)
	}
	if err := o.restoreHubKeys(f, ix); err != nil {
		return nil, fmt.Errorf("the restore lacks only the hub key for AWS secrets: %w", err)
	}
	s.File, s.Created = name, ix.Created
	s.Unreached = o.unreached
	if len(ix.Resources.joinedSites()) > 0 {
		fmt.Fprintln(o.Progress, "If the coordinators had lost their data, joined sites get no changes yet. Deploy again "+
			`what is newer than the backup, and then run "rubato restore --finish".`)
	}
	fmt.Fprintf(o.Progress, "If etcd also lost its data, increase etcd.generation on all schedulers (currently %d) "+
		`and restart them. With "rubato site", the setting is scheduler.etcd.generation in `+
		"site.yaml.\n", all.hub().generation)
	return s, nil
}

// restoreDir writes the directory of "rubato init". Without it, nobody can start the machines or reach them.
func (o *Options) restoreDir(f io.ReadSeeker, ix *index) error {
	if !slices.ContainsFunc(ix.Entries, func(e entry) bool { return e.Kind == kindFile }) {
		return fmt.Errorf("%w: --cluster %s: no such directory, and the backup contains none: specify the servers "+
			"with --nats",
			ErrUsage, o.Dir)
	}
	if o.DryRun {
		fmt.Fprintf(o.Progress, "%s is missing: a restore would create it first\n", o.Dir)
		return nil
	}
	part, err := os.MkdirTemp(filepath.Dir(filepath.Clean(o.Dir)), ".rubato-restore-*") // an incomplete one is never used
	if err != nil {
		return fmt.Errorf("write %s: %w", o.Dir, err)
	}
	err = ix.each(f, func(e *entry, r io.Reader) error {
		if e.Kind != kindFile {
			return nil
		}
		name := filepath.Join(part, filepath.FromSlash(e.Key))
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			return err
		}
		text, err := io.ReadAll(r)
		if err == nil && setup.IsClientFile(e.Key) {
			text, err = setup.RelocateClient(text, o.Dir)
		}
		if err != nil {
			return err
		}
		return os.WriteFile(name, text, 0o600)
	})
	if err == nil {
		err = os.Rename(part, o.Dir)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", o.Dir, errors.Join(err, os.RemoveAll(part)))
	}
	_, err = fmt.Fprintf(o.Progress, "%s was missing and has been restored. Nothing else was written. Copy the files "+
		"to the machines that lost them, start all machines, and run this command again.\n", o.Dir)
	return err
}

// write carries out a plan. Revocations come first, and then accounts, so that nothing of a suspended tenant runs.
// Functions follow their code and secrets, and schedules and sources follow their functions. Joined sites come last:
// they drop whatever the catalog lacks when their links return.
func (all sites) write(
	ctx context.Context, f io.ReadSeeker, ix *index, plan *restorePlan, progress io.Writer,
) (*Summary, error) {
	s := newSummary(&savedCatalog{Functions: plan.functions, Policy: plan.policy, Resources: plan.resources}, all)
	s.countAccess(plan.access.write)
	access, late, joined := maps.Clone(plan.access.write), maps.Clone(plan.access.write), maps.Clone(plan.access.write)
	maps.DeleteFunc(access, func(key string, r api.Resource) bool { return r.Kind.IsFleet() || plan.access.late[key] })
	maps.DeleteFunc(late, func(key string, _ api.Resource) bool { return !plan.access.late[key] })
	maps.DeleteFunc(joined, func(_ string, r api.Resource) bool { return r.Site == nil })
	if err := all.hub().setRevocations(ctx, plan.access.write, progress); err != nil {
		return nil, err
	}
	if err := all.hub().setAccess(ctx, access, progress); err != nil {
		return nil, err
	}
	if err := all.store(ctx, f, ix, plan, s, progress); err != nil {
		return nil, err
	}
	if err := all.hub().setResources(ctx, plan.resources, api.KindSecret); err != nil {
		return nil, err
	}
	if err := all.hub().deployAll(ctx, plan, progress); err != nil {
		return nil, err
	}
	for _, kind := range []api.ResourceKind{api.KindSchedule, api.KindSource} {
		if err := all.hub().setResources(ctx, plan.resources, kind); err != nil {
			return nil, err
		}
	}
	if err := all.restoreUsage(ctx, f, ix); err != nil {
		return nil, err
	}
	if len(plan.policy) > 0 {
		if _, err := all.hub().change(ctx, catalog.Command{Kind: catalog.PutPolicy, Policy: plan.policy}); err != nil {
			return nil, fmt.Errorf("policy settings: %w", err)
		}
	}
	if err := all.hub().setAccess(ctx, late, progress); err != nil {
		return nil, err
	}
	if err := all.hub().setAccess(ctx, joined, progress); err != nil {
		return nil, err
	}
	if plan.pool {
		if err := all.hub().share(ctx, ix.Pool); err != nil {
			return nil, fmt.Errorf("shared model: %w", err)
		}
	}
	return s, nil
}

// store writes the objects of a plan, and counts them.
func (all sites) store(
	ctx context.Context, f io.ReadSeeker, ix *index, plan *restorePlan, s *Summary, progress io.Writer,
) error {
	bar := console.NewTransfer(progress, "restoring", plan.bytes)
	defer bar.Done()
	puts, ctx := errgroup.WithContext(ctx)
	puts.SetLimit(concurrency)
	transit := semaphore.NewWeighted(maxTransitBytes)
	err := ix.each(f, func(e *entry, r io.Reader) error {
		if !plan.objects[e] {
			return nil
		}
		to := all.at(e.Site).objects
		if e.Kind == kindModel {
			to = all.hub().models
		}
		s.count(e)
		share := min(e.Bytes, maxTransitBytes)
		if err := transit.Acquire(ctx, share); err != nil {
			return err
		}
		put := func(r io.Reader) error {
			defer transit.Release(share)
			_, err := to.Put(ctx, e.Key, io.TeeReader(r, bar))
			return err
		}
		if e.Bytes > maxTransitBytes {
			return put(r)
		}
		content, err := io.ReadAll(r)
		if err == nil {
			puts.Go(func() error { return put(bytes.NewReader(content)) })
		}
		return err
	})
	return cmp.Or(puts.Wait(), err)
}

func (s *site) deployAll(ctx context.Context, plan *restorePlan, progress io.Writer) error {
	bar := console.NewSteps(progress, "deploying", len(plan.functions))
	defer bar.Done()
	return forEach(ctx, plan.functions, func(f savedFunction) error {
		if err := s.deploy(ctx, &f, plan.replaced[f.id()]); err != nil {
			return fmt.Errorf("function %s: %w", f.id(), err)
		}
		bar.Add(1)
		return nil
	})
}

// deploy restores the versions of a function. They keep their numbers, because callers name published versions by
// them. If the function had higher numbers here, they get new ones, so that no number means two programs. last is the
// newest version of the function that it replaces, or 0.
func (s *site) deploy(ctx context.Context, f *savedFunction, last uint64) error {
	tenant, name := f.Versions[0].Tenant, f.Versions[0].Name
	if last > 0 {
		if _, err := s.change(ctx, catalog.Command{Kind: catalog.DeleteFunction, Tenant: tenant, Name: name}); err != nil {
			return err
		}
	}
	number := map[uint64]uint64{}
	for i := range f.Versions {
		v := f.Versions[i].Clone()
		keepUnisolated(&v)
		put := catalog.Command{Kind: catalog.PutFunction, Function: &v}
		// These are part of the same change, so that a private function is never public.
		controls := api.Controls{Private: f.Controls.Private}
		for _, mark := range setting.Marks {
			mark.Turn(&controls, mark.IsOn(&f.Controls))
		}
		if controls != (api.Controls{}) {
			put.Controls = &controls
		}
		want := v.Version
		v.Version = 0
		if want > last+1 {
			put.Target = want
		}
		got, err := s.change(ctx, put)
		if err != nil {
			return err
		}
		number[want], last = got, got
		if slices.Contains(f.Published, want) {
			if _, err := s.change(ctx, catalog.Command{
				Kind: catalog.PublishVersion, Tenant: tenant, Name: name, Target: number[want],
			}); err != nil {
				return err
			}
		}
	}
	for _, a := range f.Aliases {
		a.Version, a.Other = number[a.Version], number[a.Other]
		if _, err := s.change(ctx, catalog.Command{
			Kind: catalog.PutAlias, Tenant: tenant, Name: name, Alias: &a,
		}); err != nil {
			return err
		}
	}
	return s.setControls(ctx, f)
}
