package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/setting"
)

// objections returns why the versions of a plan must not be deployed. Functions that it leaves as they are do not count.
func (a *Applier) objections(ctx context.Context, plan *manifest.Plan) error {
	var errs []error
	for _, c := range plan.Changes {
		if !c.Deploy {
			continue
		}
		before := a.state.Functions[c.Name]
		ofCode := a.packages[c.Name].Build.Objection(c.Action == manifest.Create)
		if err := cmp.Or(ofCode, a.checkPins(ctx, &before, &c.Function.Spec)); err != nil {
			errs = append(errs, fmt.Errorf("%s: %s", c.Name, input.Message(err)))
		}
	}
	return errors.Join(append(errs, a.checkDecided(ctx, plan))...)
}

// checkDecided rejects the new functions of a plan that do not say where they may run, if the tenant has a site.
func (a *Applier) checkDecided(ctx context.Context, plan *manifest.Plan) error {
	var undecided []string
	for _, c := range plan.Changes {
		if !c.Deploy || c.Action != manifest.Create {
			continue
		}
		f := &c.Function.Spec
		isPinned := len(f.Sites) > 0 || f.SingleServer // the gateway pins a single server
		if !isPinned && f.Decided == nil {
			undecided = append(undecided, c.Name)
		}
	}
	if len(undecided) == 0 {
		return nil
	}
	var zones []string
	err := a.Step(ctx, func(ctx context.Context) (err error) {
		zones, err = a.Client.EdgeZones(ctx)
		return err
	})
	if err != nil || len(zones) == 0 { // an older gateway lacks the route, and an offline site can still show a plan
		return nil
	}
	return setting.Undecided(undecided...)
}

// checkPins rejects new zones of a function while an alias would still run elsewhere. Its owner may pin it for the
// sake of a device, or of data that must not leave.
func (d *Deployer) checkPins(ctx context.Context, before, f *client.Function) error {
	if d.KeepAliases || len(before.AliasURLs) == 0 || len(f.Sites) == 0 || slices.Equal(before.Sites, f.Sites) {
		return nil
	}
	var aliases []api.Alias
	var versions []client.Function
	err := d.Step(ctx, func(ctx context.Context) (err error) {
		if aliases, err = d.Client.Aliases(ctx, f.Name); err == nil {
			versions, err = d.Client.Versions(ctx, f.Name)
		}
		return err
	})
	if err != nil {
		return err
	}
	isOutside := func(zone string) bool { return !api.ZoneAllowed(f.Sites, zone) }
	var names []string
	for _, a := range aliases {
		if slices.ContainsFunc(versions, func(v client.Function) bool {
			isUsed := v.Version == a.Version || v.Version == a.Other
			return isUsed && (len(v.Sites) == 0 || slices.ContainsFunc(v.Sites, isOutside))
		}) {
			names = append(names, a.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return input.Usage("--only-zone holds only for the new version, so these aliases would still run in other zones: "+
		"%s. Add --keep-aliases, and then move them with rubato alias", strings.Join(names, ", "))
}
