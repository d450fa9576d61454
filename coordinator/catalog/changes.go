package catalog

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// EntryKind is the type of an Entry.
type EntryKind uint8

// The kinds of entries. The numbers are sent to zones and written to disk.
const (
	FunctionEntry EntryKind = 1
	ZoneEntry     EntryKind = 2
	TenantEntry   EntryKind = 3
	PoolEntry     EntryKind = 4
	SharesEntry   EntryKind = 5
	PolicyEntry   EntryKind = 6
	ResourceEntry EntryKind = 7

	numEntryKinds = 8
)

var entryKinds = [numEntryKinds]string{"", "function", "zone", "tenant", "pool", "shares", "policy", "resource"}

func (k EntryKind) String() string {
	if k > 0 && k < numEntryKinds {
		return entryKinds[k]
	}
	return fmt.Sprintf("entry(%d)", uint8(k))
}

// MaxPageBytes limits a page of Changes, so that it fits into one message of the bus. It is approximate:
// a single entry may be larger.
const MaxPageBytes = 512 << 10

// Entry is one item of the catalog. Rev is the index of the command that last changed it, plus
// Catalog.RevisionOffset.
// Exactly one of the values is set. After deletion only Function and Resource are, which keep their names.
type Entry struct {
	Rev      uint64            `msgpack:"r"`
	Kind     EntryKind         `msgpack:"k"`
	Key      string            `msgpack:"i"`
	Deleted  bool              `msgpack:"x,omitempty"`
	Function *FunctionVersions `msgpack:"f,omitempty"`
	Zone     *Zone             `msgpack:"z,omitempty"`
	Tenant   *Tenant           `msgpack:"t,omitempty"`
	Pool     *Pool             `msgpack:"p,omitempty"`
	Shares   []api.Share       `msgpack:"s,omitempty"`
	Policy   map[string]string `msgpack:"o,omitempty"`
	Resource *api.Resource     `msgpack:"rs,omitempty"`
	// Retired marks a deleted zone that an operator has given up, see RetireZone.
	Retired bool `msgpack:"rt,omitempty"`
}

type entryID struct {
	kind EntryKind
	key  string
}

func (e *Entry) id() entryID { return entryID{e.Kind, e.Key} }

// tenant returns the owner of the entry, or "".
func (e *Entry) tenant() string {
	switch e.Kind {
	case FunctionEntry:
		return e.Function.Tenant
	case ResourceEntry:
		return e.Resource.Tenant
	case TenantEntry:
		return e.Key
	}
	return ""
}

// size estimates the encoded length.
func (e *Entry) size() int {
	n := 32 + len(e.Key)
	if e.Function != nil {
		n += e.Function.size()
	}
	if e.Resource != nil {
		n += len(e.Key) + resourceUsage(e.Resource).Bytes
	}
	if e.Pool != nil {
		n += len(e.Pool.Manifest) + 128
	}
	for _, s := range e.Shares {
		n += len(s.Class) + len(s.From) + len(s.To) + 16
	}
	return n + len(e.Policy)*(api.MaxNameLen+MaxPolicyValue)
}

// get returns an entry, or nil if it does not exist or was deleted.
func (c *Catalog) get(kind EntryKind, key string) *Entry {
	if e := c.entries[entryID{kind, key}]; e != nil && !e.Deleted {
		return e
	}
	return nil
}

// entriesOf yields a tenant's entries, including deleted ones. With "" it yields those of no tenant.
func (c *Catalog) entriesOf(tenant string) iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		for _, id := range c.owned[tenant] {
			if !yield(c.entries[id]) {
				return
			}
		}
	}
}

// sortedOfKind returns the entries of a kind that are not deleted, in order of key.
func sortedOfKind(entries iter.Seq[*Entry], kind EntryKind) (out []*Entry) {
	for e := range entries {
		if e.Kind == kind && !e.Deleted {
			out = append(out, e)
		}
	}
	slices.SortFunc(out, func(a, b *Entry) int { return strings.Compare(a.Key, b.Key) })
	return out
}

// set adds an entry, or replaces the one with the same id, and updates the sums.
// Entries are replaced, never modified.
func (c *Catalog) set(e *Entry) {
	id := e.id()
	if old := c.entries[id]; old != nil {
		c.count(old, -1)
		c.stale++
	} else {
		c.owned[e.tenant()] = append(c.owned[e.tenant()], id)
	}
	c.entries[id] = e
	c.count(e, 1)
	c.log = append(c.log, id)
	c.revs = append(c.revs, e.Rev)
	if c.stale > 64 && c.stale > len(c.log)/2 {
		c.compact()
	}
}

func (c *Catalog) count(e *Entry, by int) {
	if e.Kind == FunctionEntry || e.Kind == ResourceEntry {
		c.deployedRev = max(c.deployedRev, e.Rev)
	}
	if e.Kind == ZoneEntry {
		c.zones[e.Key] = e // an entry is only ever replaced
	}
	c.countPins(e, by)
	c.names[e.Kind] += by
	if !e.Deleted {
		c.live[e.Kind] += by
	}
	if e.Kind == FunctionEntry {
		c.versions += by * len(e.Function.WithCandidate())
		c.bytes += by * e.Function.size()
		c.earlierBytes += by * e.Function.earlierBytes()
		of := e.Function.Tenant
		c.usage[of] = c.usage[of].add(e.Function.usage(), by)
	}
	if e.Kind == ResourceEntry {
		u, of := resourceUsage(e.Resource), e.Resource.Tenant
		c.bytes += by * u.Bytes
		c.accessSum.Add(e.Resource, by)
		c.countForFleet(e.Resource, by)
		c.usage[of] = c.usage[of].add(u, by)
		if a := e.Resource.Account; a != nil && a.State == api.TenantDeleting && by > 0 {
			c.deleting[of] = true
		} else if a != nil {
			delete(c.deleting, of)
		}
	}
}

// compact removes log positions that are out of date, since the entry has a newer revision.
// It runs when they are more than half of the log. So it costs little for each change, and the log has at most twice
// as many positions as there are entries.
func (c *Catalog) compact() {
	n := 0
	for i, id := range c.log {
		if c.entries[id].Rev == c.revs[i] {
			c.log[n], c.revs[n] = id, c.revs[i]
			n++
		}
	}
	clear(c.log[n:])
	c.log, c.revs, c.stale = c.log[:n], c.revs[:n], 0
}

// Changes lists the entries that changed after revision since, with deletions, in order of revision.
// It returns at most limit entries and about MaxPageBytes.
//
// Start with 0, and pass the returned rev to the next call. While more is true, there is more to fetch at once.
// When it is false, the copy is complete as of rev. One command changes one entry, so a page never splits a revision.
func (c *Catalog) Changes(since uint64, limit int) (entries []Entry, rev uint64, more bool) {
	return c.ChangesFor("", since, limit)
}

// maxSkipped limits the entries that one page for a joined site skips, since commands wait for it.
const maxSkipped = 1 << 17

// ChangesFor is Changes without the entries that do not concern a joined site. So a page can be empty although there is
// more. For "" and for an unknown site, it skips nothing.
func (c *Catalog) ChangesFor(site string, since uint64, limit int) (entries []Entry, rev uint64, more bool) {
	concerns := c.concernsSite(site)
	i := sort.Search(len(c.revs), func(i int) bool { return c.revs[i] > since })
	rev = since
	size, skipped := 0, 0
	for ; i < len(c.log); i++ {
		e := c.entries[c.log[i]]
		if e.Rev != c.revs[i] {
			continue
		}
		if skipped == maxSkipped {
			return entries, rev, true
		}
		if !concerns(e) {
			skipped++
			rev = e.Rev
			continue
		}
		size += e.size()
		if len(entries) > 0 && (len(entries) >= limit || size > MaxPageBytes) {
			return entries, rev, true
		}
		entries = append(entries, *e)
		rev = e.Rev
	}
	return entries, rev, false
}

// Revision returns the revision of the latest change.
func (c *Catalog) Revision() uint64 {
	if len(c.revs) == 0 {
		return 0
	}
	return c.revs[len(c.revs)-1]
}

// DeployedRevision is Revision for functions and resources only. Shares and the shared model change all the time.
func (c *Catalog) DeployedRevision() uint64 { return c.deployedRev }

// FunctionRevision returns the revision of the last change of "tenant/name", or 0.
func (c *Catalog) FunctionRevision(id string) uint64 {
	return cmp.Or(c.get(FunctionEntry, id), &Entry{}).Rev
}
