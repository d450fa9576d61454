package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// compareAccess plans the restore of accounts, tokens and issuers. now and objects are what the cluster has.
func (s *site) compareAccess(ctx context.Context, ix *index, now *savedCatalog,
	objects map[*site][]objectstore.Info) (_ *accessPlan, err error) {
	in := &accessSources{saved: ix.Resources, cluster: now.Resources, owners: map[string]bool{}, now: time.Now()}
	for i := range now.Functions {
		in.owners[now.Functions[i].Versions[0].Tenant] = true
	}
	for _, list := range objects {
		for _, o := range list {
			in.owners[objectstore.TenantOf(o.Key)] = true
		}
	}
	if in.zones, err = s.zoneAccess(ctx); err != nil {
		return nil, err
	}
	p := planAccess(in)
	for key, r := range p.write {
		r.Rev = now.revisions[key]
		p.write[key] = r
	}
	return p, nil
}

// zoneAccess returns the accounts, tokens and issuers of a scheduler of the hub, or none if no scheduler replies.
func (s *site) zoneAccess(ctx context.Context) (savedResources, error) {
	status, err := query[globald.Status](ctx, s, "", "")
	if err != nil {
		return nil, err
	}
	for _, z := range status.Zones {
		if z.Stale || z.Digest.Site != "" {
			continue
		}
		if all, err := s.accessOf(ctx, z.Name); err == nil && len(all) > 0 { // otherwise another zone may know more
			return all, nil
		}
	}
	return nil, nil
}

// accessOf returns the accounts, tokens and issuers in a scheduler's copy.
func (s *site) accessOf(ctx context.Context, zone string) (savedResources, error) {
	all, err := s.resourcesOf(ctx, zone)
	maps.DeleteFunc(all, func(_ string, r api.Resource) bool { return !r.Kind.IsAccess() || r.Validate() != nil })
	return all, err
}

// readHubKey returns the key that signs a restore's changes. It has none if there is no file.
func (o *Options) readHubKey() (keyring.Hub, error) {
	if o.HubKey == "" && len(o.NATS) > 0 {
		return keyring.Hub{}, nil
	}
	key, err := keyring.ReadHub(cmp.Or(o.HubKey, setup.HubKeyFile(o.Dir)))
	if err == nil && key.Empty() && o.HubKey != "" {
		err = fmt.Errorf("%w: --hub-key %s: no such file", ErrUsage, o.HubKey)
	}
	return key, err
}

// errNoHubKey is the error of a restore that cannot sign its changes.
var errNoHubKey = fmt.Errorf(`%w: restoring tenants, tokens and issuers needs the cluster's hub key, so nothing was `+
	`written: run "rubato init renew" and copy the files, or name the key's file with --hub-key`, ErrUsage)

// setAccess writes accounts, and then tokens and issuers, so that no token of a suspended tenant is ever usable.
func (s *site) setAccess(ctx context.Context, all savedResources, progress io.Writer) error {
	if len(all) == 0 {
		return nil
	}
	bar := console.NewSteps(progress, "restoring tenants and tokens", len(all))
	defer bar.Done()
	set := func(r api.Resource) error {
		if _, err := s.change(ctx, catalog.Command{Kind: catalog.SetAccess, Tenant: r.Tenant, Resource: &r}); err != nil {
			return fmt.Errorf("%s: %w", describe(&r), err)
		}
		bar.Add(1)
		return nil
	}
	accounts := all.sorted(func(r api.Resource) bool { return r.Kind == api.KindAccount })
	if err := forEach(ctx, accounts, set); err != nil {
		return err
	}
	return forEach(ctx, all.sorted(func(r api.Resource) bool { return r.Kind != api.KindAccount }), set)
}
