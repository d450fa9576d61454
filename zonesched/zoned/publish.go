package zoned

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// Published returns the published versions and the aliases of "tenant/name".
func (d *Daemon) Published(id string) api.Published {
	if p, ok := d.published.Load(id); ok {
		return *p.(*api.Published)
	}
	return api.Published{}
}

// Publish keeps a version of a function until Unpublish, or until the function is deleted. Version 0 means the newest
// one. It returns the number when this zone knows it, as the other methods below do.
func (d *Daemon) Publish(ctx context.Context, tenant, name string, version uint64, requestID string) (uint64, error) {
	r, err := d.control(ctx, requestID, catalog.Command{
		Kind: catalog.PublishVersion, RequestID: requestID, Tenant: tenant, Name: name, Target: version,
	})
	if err != nil {
		return 0, err
	}
	return r.Version, d.reach(ctx, r.Revision)
}

// Unpublish gives up a published version that no alias uses.
func (d *Daemon) Unpublish(ctx context.Context, tenant, name string, version uint64, requestID string) error {
	r, err := d.control(ctx, requestID, catalog.Command{
		Kind: catalog.UnpublishVersion, RequestID: requestID, Tenant: tenant, Name: name, Target: version,
	})
	if err != nil {
		return err
	}
	return d.reach(ctx, r.Revision)
}

// PutAlias adds or changes an alias, and publishes the versions that it names.
func (d *Daemon) PutAlias(ctx context.Context, tenant, name string, a api.Alias, requestID string) error {
	r, err := d.control(ctx, requestID, catalog.Command{
		Kind: catalog.PutAlias, RequestID: requestID, Tenant: tenant, Name: name, Alias: &a,
	})
	if err != nil {
		return err
	}
	return d.reach(ctx, r.Revision)
}

// DeleteAlias removes an alias. Its versions stay published.
func (d *Daemon) DeleteAlias(ctx context.Context, tenant, name, alias, requestID string) error {
	r, err := d.control(ctx, requestID, catalog.Command{
		Kind: catalog.DeleteAlias, RequestID: requestID, Tenant: tenant, Name: name, Alias: &api.Alias{Name: alias},
	})
	if err != nil {
		return err
	}
	return d.reach(ctx, r.Revision)
}

// reach waits until this zone has a revision of the catalogue.
func (d *Daemon) reach(ctx context.Context, revision uint64) error {
	return d.until(ctx, func() bool { return d.catalog.reached.Load() >= revision })
}

// choose sets the version that the call's qualifier means. The zone that accepts a call does so once. Retries, the
// zone's leader and other zones keep the version. On an error it returns the call as it was.
func (d *Daemon) choose(inv *api.Invocation) (*api.Invocation, error) {
	if inv.Qualifier == "" || inv.Version != 0 {
		return inv, nil
	}
	if _, ok := d.Function(inv.FunctionID()); !ok {
		return inv, fmt.Errorf("%w: no function %q", api.ErrNotFound, inv.Function)
	}
	// A caller that repeats an idempotency key gets the same one of an alias' two versions.
	key := inv.IdemKey
	if key == "" {
		key = inv.ID
	}
	sum := sha256.Sum256([]byte(key))
	published := d.Published(inv.FunctionID())
	version, ok := published.Choose(inv.Qualifier, int(binary.BigEndian.Uint32(sum[:])%api.MaxPermille))
	if !ok {
		return inv, fmt.Errorf("%w: function %s has no published version or alias %q", api.ErrNotFound,
			inv.Function, inv.Qualifier)
	}
	chosen := *inv
	chosen.Version = version
	return &chosen, nil
}

// incoming takes the version out of the name, where the second release writes it.
func incoming(inv *api.Invocation) {
	if inv.Qualifier != "" {
		inv.Function, _, _ = strings.Cut(inv.Function, "@")
	}
}

// toRun returns the published versions for the core. Only those that an alias uses are kept warm.
func toRun(p *api.Published) []api.Function {
	out := slices.Clone(p.Versions)
	for i := range out {
		version := out[i].Version
		if !slices.ContainsFunc(p.Aliases, func(a api.Alias) bool { return a.Uses(version) }) {
			out[i].MinWarm = 0
		}
	}
	return out
}

// withdrawn returns the keys of a function's versions that are not published any more.
func (c *catalogCopy) withdrawn(id string, now *api.Published) (keys []string) {
	before := c.d.Published(id)
	for i := range before.Versions {
		key := before.Versions[i].Key()
		if !slices.ContainsFunc(now.Versions, func(f api.Function) bool { return f.Key() == key }) {
			keys = append(keys, key)
		}
	}
	return keys
}
