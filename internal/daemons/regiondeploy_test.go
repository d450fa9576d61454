package daemons_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/cli/deploy"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

// upperFile writes the example upper with a comment, so that each release has other code.
func upperFile(t *testing.T, dir string, release int) string {
	t.Helper()
	example, err := functions.Find("upper")
	must(t, err)
	file := filepath.Join(dir, "upper")
	must(t, os.WriteFile(file, fmt.Appendf(slices.Clone(example.Script()), "\n# %d\n", release), 0o600))
	return file
}

func TestNewCodeIsCheckedWhereItWasNotUploaded(t *testing.T) {
	t.Parallel()
	ctx, sites := t.Context(), upRegions(t, "eu", "shop")
	eu := sites[0]
	linkPoller.NoError(t, "the coordinator knows the site", func() error {
		found, err := eu.cluster.Zones[0].Daemon.Admin.EdgeZones(ctx, "default")
		if len(found) == 0 {
			return errors.Join(err, errors.New("not yet"))
		}
		return nil
	})
	for release, f := range []client.Function{
		{Name: "warm", MinWarm: 1}, {Name: "warm", MinWarm: 1}, {Name: "pinned", Sites: []string{"shop"}},
	} {
		f.Runtime, f.MemoryMB = api.RuntimeProcess, 256
		f.Artifact = artifact(ctx, t, eu.Client, upperFile(t, t.TempDir(), release))
		_, warnings, err := eu.DeployChecked(ctx, f, "")
		must(t, err)
		text := strings.Join(warnings, "\n")
		if notice := strings.Contains(text, "may run at the hub"); notice != (release == 0) {
			t.Errorf("deployment %d warns: %s", release, text)
		}
		if strings.Contains(text, "the new version was not tested:") {
			t.Errorf("deployment %d warns: %s", release, text)
		}
	}
}

func (s linkedSite) applier() *deploy.Applier {
	step := func(ctx context.Context, f func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		return f(ctx)
	}
	return &deploy.Applier{
		Deployer: &deploy.Deployer{Client: s.Client, Stderr: io.Discard, Step: step},
		Out:      io.Discard, NoCheck: true, Confirm: func() error { return nil },
	}
}

func TestRollbackUsesTheNewestRecordOfAllPlaces(t *testing.T) {
	t.Parallel()
	ctx, sites, dir := t.Context(), upRegions(t, "eu", "us"), t.TempDir()
	eu, us := sites[0], sites[1]
	awaitMemory := func(at linkedSite, want int) {
		t.Helper()
		linkPoller.NoError(t, fmt.Sprint("the function has ", want, " MB"), func() error {
			f, err := at.Function(ctx, "page")
			if err == nil && f.MemoryMB != want {
				return fmt.Errorf("it has %d MB", f.MemoryMB)
			}
			return err
		})
	}
	apply := func(at linkedSite, memoryMB int) {
		t.Helper()
		upperFile(t, dir, 0)
		file := filepath.Join(dir, "app.yaml")
		text := fmt.Appendf(nil, "app: shop\nfunctions:\n  page: {path: upper, memory: %d}\n", memoryMB)
		must(t, os.WriteFile(file, text, 0o600))
		_, err := at.applier().Apply(ctx, deploy.Source{File: file}, false)
		must(t, err)
		awaitMemory(eu, memoryMB)
		awaitMemory(us, memoryMB)
	}
	rollback := func() error {
		_, err := eu.applier().Rollback(ctx, "shop", false)
		return err
	}
	linkPoller.NoError(t, "the coordinator knows both regions", func() error {
		var view struct{ Zones []coordinator.ZoneStatus }
		err := eu.Look(ctx, "zones", &view)
		live := slices.DeleteFunc(view.Zones, func(z coordinator.ZoneStatus) bool { return z.State != coordinator.ZoneLive })
		if len(live) < 3 {
			return errors.Join(err, errors.New("not yet"))
		}
		return nil
	})
	apply(eu, 101)
	apply(us, 102)
	apply(us, 103)
	must(t, rollback())
	awaitMemory(us, 102)

	// An older command numbers its records by place, and an older gateway does not copy them to the hub.
	apply(us, 104)
	objects, err := us.Objects(ctx, "rubato-apply/", 10)
	must(t, err)
	body, _, err := us.Get(ctx, objects[0].Key)
	must(t, err)
	var record manifest.Record
	must(t, errors.Join(json.NewDecoder(body).Decode(&record), body.Close(), us.Remove(ctx, objects[0].Key)))
	content, err := json.Marshal(&record)
	must(t, err)
	_, err = us.local.Put(ctx, "t/default/o/rubato-apply/shop/0000000001-OLD.json", bytes.NewReader(content))
	must(t, err)
	us.link.Cut(true)
	if err := rollback(); !errors.Is(err, api.ErrUnavailable) || !strings.Contains(err.Error(), "does not reply: us.") {
		t.Errorf("while the newest record is out of reach: %v", err)
	}
	awaitMemory(eu, 104)
	us.link.Cut(false)
	linkPoller.NoError(t, "the rollback succeeds", rollback)
	awaitMemory(us, 102)

	// The hub has a copy of a new record.
	apply(us, 105)
	us.link.Cut(true)
	defer us.link.Cut(false)
	must(t, rollback())
	awaitMemory(eu, 102)
}
