package catalog

import (
	"cmp"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/setting"
)

// changeFunction publishes versions of a function, and changes its aliases and controls.
func (c *Catalog) changeFunction(index uint64, cmd *Command) Result {
	e := c.get(FunctionEntry, cmd.Tenant+"/"+cmd.Name)
	if e == nil {
		return reject(api.CodeNotFound, "function %s/%s", cmd.Tenant, cmd.Name)
	}
	if e.Function.Current().IsModel() {
		return reject(api.CodeInvalid, "function %s is a model, which has no versions, aliases or limits", cmd.Name)
	}
	next, r := e.Function.changed(cmd)
	if r.Code != api.CodeOK {
		return r
	}
	return c.setFunction(index, e.Key, e.Function, next, r.Version)
}

// changed returns the function as it is after a command of changeFunction.
func (f *FunctionVersions) changed(cmd *Command) (*FunctionVersions, Result) {
	next := *f
	next.Published, next.Aliases = slices.Clone(next.Published), slices.Clone(next.Aliases)
	var r Result
	switch cmd.Kind {
	case PublishVersion:
		version := cmp.Or(cmd.Target, next.Current().Version)
		if r = next.publish(version); r.Code == api.CodeOK {
			r.Version = version
		}
	case UnpublishVersion:
		r = next.unpublish(cmd.Target)
	case PutAlias:
		r = next.putAlias(*cmd.Alias)
	case DeleteAlias:
		i, ok := next.alias(cmd.Alias.Name)
		if !ok {
			return nil, reject(api.CodeNotFound, "alias %s of function %s", cmd.Alias.Name, cmd.Name)
		}
		next.Aliases = slices.Delete(next.Aliases, i, i+1)
	case SetMaxRunning:
		next.Controls.MaxRunning = nil
		if n := cmd.Controls.MaxRunning; n != nil {
			next.Controls.MaxRunning = new(*n)
		}
	case SetAsync:
		next.Controls.Async = cmd.Controls.Async
	case SetPrivate:
		next.Controls.Private = cmd.Controls.Private
	case SetEagerForwarding, SetMark:
		for _, key := range cmd.marks() {
			mark := setting.Mark(key)
			mark.Turn(&next.Controls, mark.IsOn(cmd.Controls))
		}
	case Restart:
		next.Controls.Restarts++
	}
	if r.Code != api.CodeOK {
		return nil, r
	}
	next.trim()
	return &next, r
}

// publish adds a version to the published ones, if it is still there.
func (f *FunctionVersions) publish(version uint64) Result {
	if f.rollsOut(version) {
		return reject(api.CodeExists, "%v", api.RolloutInProgress(f.Name))
	}
	at, published := slices.BinarySearch(f.Published, version)
	if published {
		return Result{}
	}
	if slices.ContainsFunc(f.Earlier, func(v api.Function) bool { return v.Version == version }) {
		return reject(api.CodeNotFound, "version %d of function %s is not among its last %d, so it cannot be published: "+
			"deploy it again with rubato rollback --to %[1]d", version, f.Name, KeepVersions)
	}
	if f.Version(version) == nil {
		return reject(api.CodeNotFound, "version %d of function %s: only its last %d versions and published ones are kept",
			version, f.Name, KeepVersions)
	}
	f.Published = slices.Insert(f.Published, at, version)
	size := 0
	for _, v := range f.Published {
		size += functionBytes(f.Version(v))
	}
	if len(f.Published) > MaxPublished || size > MaxPublishedBytes {
		return reject(api.CodeOverloaded, "function %s has %d published versions of %d bytes in the catalog: "+
			"want at most %d, and %d bytes. Remove one that no alias uses", f.Name, len(f.Published), size, MaxPublished,
			MaxPublishedBytes)
	}
	return Result{}
}

func (f *FunctionVersions) unpublish(version uint64) Result {
	at, published := slices.BinarySearch(f.Published, version)
	if !published {
		return reject(api.CodeNotFound, "published version %d of function %s", version, f.Name)
	}
	for i := range f.Aliases {
		if f.Aliases[i].Uses(version) {
			return reject(api.CodeExists, "alias %s uses version %d of function %s", f.Aliases[i].Name, version, f.Name)
		}
	}
	f.Published = slices.Delete(f.Published, at, at+1)
	return Result{}
}

func (f *FunctionVersions) putAlias(a api.Alias) Result {
	for _, v := range []uint64{a.Version, a.Other} {
		if v == 0 {
			continue
		}
		if rejected := f.publish(v); rejected.Code != api.CodeOK {
			return rejected
		}
	}
	i, ok := f.alias(a.Name)
	if ok {
		f.Aliases[i] = a
		return Result{}
	}
	if len(f.Aliases) >= MaxAliases {
		return reject(api.CodeOverloaded, "function %s has %d aliases, which is the limit", f.Name, MaxAliases)
	}
	f.Aliases = slices.Insert(f.Aliases, i, a)
	return Result{}
}

// alias returns where an alias is, or where it belongs.
func (f *FunctionVersions) alias(name string) (at int, ok bool) {
	return slices.BinarySearchFunc(f.Aliases, name, func(a api.Alias, name string) int {
		return cmp.Compare(a.Name, name)
	})
}

// Releases returns the published versions, the aliases and the controls.
func (f *FunctionVersions) Releases() (p api.Published) {
	for _, v := range f.Published {
		p.Versions = append(p.Versions, *f.Version(v))
	}
	p.Aliases, p.Controls = f.Aliases, f.Controls
	return p
}

// Version returns a version that is kept, or nil.
func (f *FunctionVersions) Version(version uint64) *api.Function {
	for i := range f.Versions {
		if f.Versions[i].Version == version {
			return &f.Versions[i]
		}
	}
	return nil
}

// trim removes versions that are neither published nor among the last KeepVersions. It replaces Versions, because
// snapshots share the old list.
func (f *FunctionVersions) trim() {
	var keep []api.Function
	for i := range f.Versions {
		_, published := slices.BinarySearch(f.Published, f.Versions[i].Version)
		if published || i >= len(f.Versions)-KeepVersions {
			keep = append(keep, f.Versions[i])
		}
	}
	f.Versions = keep
}

// wellFormed checks what the functions above rely on.
func (f *FunctionVersions) wellFormed() bool {
	if r := f.Rollout; r != nil && (f.Current() == nil || r.Status.Wave < 1 || r.Status.Wave > len(r.Status.Plan.Waves)) {
		return false
	}
	if len(f.Versions) > KeepVersions+len(f.Published) || !slices.IsSorted(f.Published) {
		return false
	}
	for _, v := range f.Published {
		if f.Version(v) == nil {
			return false
		}
	}
	return slices.IsSortedFunc(f.Aliases, func(a, b api.Alias) int { return cmp.Compare(a.Name, b.Name) })
}
