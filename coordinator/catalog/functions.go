package catalog

import (
	"cmp"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/setting"
)

// FunctionVersions is a function, with the versions that may still run.
type FunctionVersions struct {
	Tenant string `msgpack:"t" json:"tenant"`
	Name   string `msgpack:"n" json:"name"`
	// Last is the highest version number that the name ever had. It stays after deletion, so that no number means two
	// artifacts: sandboxes and statistics are found by it.
	Last uint64 `msgpack:"l" json:"last"`
	// Versions has the last KeepVersions and the published ones, oldest first. The last one is current. After deletion it
	// is empty.
	Versions []api.Function `msgpack:"v" json:"versions"`
	// Earlier are versions that were displaced from Versions, oldest first. See earlier.go.
	Earlier []api.Function `msgpack:"e,omitempty" json:"earlier,omitempty"`
	// Published are the numbers of the published versions, in order.
	Published []uint64 `msgpack:"p,omitempty" json:"published,omitempty"`
	// Aliases are in order of name.
	Aliases  []api.Alias  `msgpack:"a,omitempty" json:"aliases,omitempty"`
	Controls api.Controls `msgpack:"c,omitempty" json:"controls,omitzero"`
	// Rollout is nil unless one is in progress. See rollout.go.
	Rollout *Rollout `msgpack:"r,omitempty" json:"rollout,omitempty"`
}

// Current returns the version for new calls, or nil after deletion.
func (f *FunctionVersions) Current() *api.Function {
	if len(f.Versions) == 0 {
		return nil
	}
	return &f.Versions[len(f.Versions)-1]
}

func (f *FunctionVersions) size() int {
	n := f.Rollout.size()
	for i := range f.Versions {
		n += functionBytes(&f.Versions[i])
	}
	for i := range f.Aliases {
		n += len(f.Aliases[i].Name) + len(f.Aliases[i].Description) + 32
	}
	async := &f.Controls.Async
	return n + 8*len(f.Published) + len(async.OnSuccess) + len(async.OnFailure) + len(async.Then)
}

func (c *Catalog) putFunction(index uint64, cmd *Command) Result {
	f := cmd.Function
	if c.get(TenantEntry, f.Tenant) == nil {
		return reject(api.CodeNotFound, "tenant %s", f.Tenant)
	}
	id := entryID{FunctionEntry, f.ID()}
	limits := c.Limits()
	if c.entries[id] == nil && c.Usage("").Names >= limits.Names {
		return reject(api.CodeOverloaded, "the catalog has %d function names, which is its limit", limits.Names)
	}
	old := c.anyFunction(id.key)
	if current := old.Current(); current != nil && current.IsModel() != f.IsModel() {
		return reject(api.CodeExists, "function %s: a model and other code cannot share a name", id.key)
	}
	next := old.deployed(cmd)
	if next == old {
		return Result{Rev: c.entries[id].Rev, Version: old.Last}
	}
	if c.exceeds(c.versions, len(next.WithCandidate())-len(old.Versions), limits.Versions) {
		return reject(api.CodeOverloaded, "the catalog has %d function versions, which is its limit", limits.Versions)
	}
	if cmd.KeepEarlier {
		c.keepDisplaced(old, next)
	}
	controls := cmp.Or(cmd.Controls, &api.Controls{})
	if controls.MaxRunning != nil {
		next.Controls.MaxRunning = new(*controls.MaxRunning)
	}
	if controls.Private {
		next.Controls.Private = true
	}
	for _, mark := range setting.Marks {
		byDefault := old.Current() == nil && slices.Contains(cmd.marks(), mark.Key)
		if byDefault || mark.IsOn(controls) {
			mark.Turn(&next.Controls, true)
		}
	}
	return c.setFunction(index, id.key, old, next, next.Last)
}

// setFunction replaces old by next, if the catalog has capacity for it. version is for the result.
func (c *Catalog) setFunction(index uint64, key string, old, next *FunctionVersions, version uint64) Result {
	limit := c.Limits().Bytes
	if c.exceeds(c.bytes, next.size()-old.size(), limit) {
		return reject(api.CodeOverloaded, "the catalog has %d bytes of functions, its limit is %d", c.bytes, limit)
	}
	c.set(&Entry{Rev: index, Kind: FunctionEntry, Key: key, Function: next})
	return Result{Rev: index, Version: version}
}

// anyFunction returns a function, also after its deletion. It is empty if the name was never used.
func (c *Catalog) anyFunction(id string) *FunctionVersions {
	if e := c.entries[entryID{FunctionEntry, id}]; e != nil {
		return e.Function
	}
	return &FunctionVersions{}
}

// with returns the function with a copy of fn as its next version. For a model that exists it returns f: each zone that
// finds a model deploys it.
func (f *FunctionVersions) with(fn *api.Function, version uint64) *FunctionVersions {
	if fn.IsModel() && f.Current() != nil {
		return f
	}
	added := fn.Clone()
	added.Version = version
	next := &FunctionVersions{
		Tenant: fn.Tenant, Name: fn.Name, Last: added.Version, Published: f.Published, Aliases: f.Aliases,
		Controls: f.Controls, Earlier: f.Earlier,
	}
	next.Versions = append(slices.Clone(f.Versions), added)
	next.trim()
	return next
}

func (c *Catalog) deleteFunction(index uint64, tenant, name string) Result {
	e := c.get(FunctionEntry, tenant+"/"+name)
	if e == nil {
		return reject(api.CodeNotFound, "function %s/%s", tenant, name)
	}
	gone := &FunctionVersions{Tenant: tenant, Name: name, Last: e.Function.Last}
	c.set(&Entry{Rev: index, Kind: FunctionEntry, Key: e.Key, Deleted: true, Function: gone})
	return Result{Rev: index}
}

// Function returns a function's versions, or nil if the function does not exist or was deleted.
func (c *Catalog) Function(tenant, name string) *FunctionVersions {
	if e := c.get(FunctionEntry, tenant+"/"+name); e != nil {
		return e.Function
	}
	return nil
}

// Functions lists a tenant's functions, in order of tenant and name. With an empty tenant it lists all functions.
func (c *Catalog) Functions(tenant string) []*FunctionVersions {
	entries := c.entriesOf(tenant)
	if tenant == "" {
		entries = maps.Values(c.entries)
	}
	var out []*FunctionVersions
	for _, e := range sortedOfKind(entries, FunctionEntry) {
		out = append(out, e.Function)
	}
	return out
}

// EachFunction yields all functions in any order, which takes much less time than Functions.
func (c *Catalog) EachFunction(yield func(*FunctionVersions) bool) {
	for _, e := range c.entries {
		if e.Kind == FunctionEntry && !e.Deleted && !yield(e.Function) {
			return
		}
	}
}
