package catalogcache

import (
	"fmt"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// Index is the catalog's content. Reads take no lock, since each call needs some. IDs are "tenant/name".
type Index struct {
	functions sync.Map // ID -> *api.Function, which is never modified
	published sync.Map // ID -> *api.Published, likewise
	resources sync.Map // key -> *api.Resource
	rollouts  sync.Map // ID -> *api.Rollout, of published
	accounts  sync.Map // tenant -> *api.Account
	tokens    sync.Map // hash -> *api.Resource
	tokenIDs  sync.Map // api.TokenID -> *api.Resource
	issuers   sync.Map // issuerKey -> []*api.Resource, sorted by name
	settings  atomic.Pointer[map[string]string]

	functionIDs, resourceKeys sortedKeys
}

// Function returns the current version of a function.
func (x *Index) Function(id string) (api.Function, bool) {
	f, ok := x.functions.Load(id)
	if !ok {
		return api.Function{}, false
	}
	return *f.(*api.Function), true
}

// Functions returns a tenant's functions, or with "" all, sorted by ID.
func (x *Index) Functions(tenant string) []api.Function {
	prefix := ""
	if tenant != "" {
		prefix = tenant + "/"
	}
	ids := slices.Collect(x.functionIDs.each(prefix, ""))
	out := make([]api.Function, 0, len(ids))
	for _, id := range ids {
		if f, ok := x.Function(id); ok {
			out = append(out, f)
		}
	}
	return out
}

// EachFunction yields all functions with their IDs, in any order. The caller must not modify them.
func (x *Index) EachFunction(yield func(string, *api.Function) bool) {
	x.functions.Range(func(id, f any) bool { return yield(id.(string), f.(*api.Function)) })
}

// Published returns a function's published versions, aliases and controls.
func (x *Index) Published(id string) api.Published {
	if p, ok := x.published.Load(id); ok {
		return *p.(*api.Published)
	}
	return api.Published{}
}

// EachRollout is EachFunction for the rollouts in progress.
func (x *Index) EachRollout(yield func(string, *api.Rollout) bool) {
	x.rollouts.Range(func(id, r any) bool { return yield(id.(string), r.(*api.Rollout)) })
}

// SketchSecret returns the cluster's secret for the salts of sketches, or "" if the catalog has none yet.
func (x *Index) SketchSecret() string { return (*x.settings.Load())[catalog.SketchSecret] }

// Resolve returns the call with the version that its qualifier means. The zone that accepts a call does this once.
// Retries, the zone's leader and other zones keep the version.
func (x *Index) Resolve(inv *api.Invocation) (*api.Invocation, error) {
	if inv.Qualifier == "" || inv.Version != 0 {
		return inv, nil
	}
	if _, ok := x.Function(inv.FunctionID()); !ok {
		return nil, fmt.Errorf("%w: no function %q", api.ErrNotFound, inv.Function)
	}
	published := x.Published(inv.FunctionID())
	version, ok := published.Choose(inv.Qualifier, published.Draw(inv))
	if !ok {
		return nil, fmt.Errorf("%w: function %s has no published version or alias %q", api.ErrNotFound,
			inv.Function, inv.Qualifier)
	}
	resolved := *inv
	resolved.Version = version
	return &resolved, nil
}

// Target returns the version that a call would run now.
func (x *Index) Target(inv *api.Invocation) (api.Function, bool) {
	inv, err := x.Resolve(inv)
	if err != nil {
		return api.Function{}, false
	}
	for _, f := range x.Published(inv.FunctionID()).Versions {
		if f.Version == inv.Version {
			return f, true
		}
	}
	return x.Function(inv.FunctionID())
}

// apply adds and removes functions. It returns the published versions of the added ones, and deleted together with the
// keys of versions that are no longer published.
func (x *Index) apply(functions []api.Function, published map[string]api.Published,
	deleted []string) (versions []api.Function, gone []string) {
	gone = slices.Clone(deleted)
	for _, f := range functions {
		p := published[f.ID()]
		gone = append(gone, x.publish(f.ID(), &p)...)
		id := f.ID()
		x.functions.Store(id, &f)
		x.functionIDs.add(id)
		for _, v := range p.Versions {
			if !slices.ContainsFunc(p.Aliases, func(a api.Alias) bool { return a.Uses(v.Version) }) {
				v.MinWarm = 0 // only versions that an alias uses are kept warm
			}
			versions = append(versions, v)
		}
	}
	for _, id := range deleted {
		if _, ok := x.functions.LoadAndDelete(id); ok {
			x.functionIDs.remove(id)
			gone = append(gone, x.publish(id, &api.Published{})...)
		}
	}
	return versions, gone
}

// publish replaces what is published of a function, and returns the keys of the versions that this withdraws.
func (x *Index) publish(id string, p *api.Published) (withdrawn []string) {
	for _, old := range x.Published(id).Versions {
		if !slices.ContainsFunc(p.Versions, func(f api.Function) bool { return f.Key() == old.Key() }) {
			withdrawn = append(withdrawn, old.Key())
		}
	}
	if p.Rollout == nil {
		x.rollouts.Delete(id)
	} else {
		x.rollouts.Store(id, &p.Rollout.Status)
	}
	if p.Empty() {
		x.published.Delete(id)
	} else {
		x.published.Store(id, p)
	}
	return withdrawn
}

// allVersions yields functions, and then the published versions and the stable ones of rollouts in any order.
func allVersions(functions []api.Function, published map[string]api.Published) iter.Seq[*api.Function] {
	return func(yield func(*api.Function) bool) {
		lists := [][]api.Function{functions}
		for _, p := range published {
			lists = append(lists, p.Versions)
			if p.Rollout != nil {
				lists = append(lists, []api.Function{p.Rollout.Stable})
			}
		}
		for _, list := range lists {
			for i := range list {
				if !yield(&list[i]) {
					return
				}
			}
		}
	}
}
