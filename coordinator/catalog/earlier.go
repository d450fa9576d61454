package catalog

import (
	"cmp"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// Each rollback adds a version, so a bad release, a bad fix and one rollback displace the last good version from the
// KeepVersions. FunctionVersions.Earlier keeps the settings of some more. Nothing runs them, so no zone gets them, and
// they count for no quota.

const (
	// KeepEarlier limits the earlier versions of a function.
	KeepEarlier = 7
	// maxEarlierBytes limits those of all functions. At the limit, a deployment drops its own function's oldest ones.
	maxEarlierBytes = 64 << 20
)

// History returns all versions that a rollback can deploy again, oldest first. The last one is current.
func (f *FunctionVersions) History() []api.Function {
	all := slices.Concat(f.Earlier, f.Versions)
	slices.SortFunc(all, func(a, b api.Function) int { return cmp.Compare(a.Version, b.Version) })
	return all
}

func (f *FunctionVersions) earlierBytes() (n int) {
	for i := range f.Earlier {
		n += functionBytes(&f.Earlier[i])
	}
	return n
}

// keepDisplaced adds the versions that old has and next lacks to the earlier ones of next.
func (c *Catalog) keepDisplaced(old, next *FunctionVersions) {
	next.Earlier = slices.DeleteFunc(old.History(), func(f api.Function) bool { return next.Version(f.Version) != nil })
	available := max(maxEarlierBytes-c.earlierBytes+old.earlierBytes(), 0)
	for len(next.Earlier) > KeepEarlier || next.earlierBytes() > available {
		next.Earlier = next.Earlier[1:]
	}
}
