package api

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// AuditRecord says who changed what, and when. It has no value of a secret or a variable, no payload and no token.
type AuditRecord struct {
	// UnixMs is by the clock of the coordinators' leader. With Revision, it orders and identifies the records.
	UnixMs   int64  `msgpack:"t" json:"unix_ms"`
	Revision uint64 `msgpack:"r" json:"revision"`
	// Author names the request's credential. It can be empty in stored records.
	Author string `msgpack:"a,omitempty" json:"author"`
	// Verified: the change was signed with the hub key. Otherwise Author is only what its sender claims.
	Verified bool `msgpack:"v,omitempty" json:"verified"`
	// Tenant owns what was changed. It is empty for what belongs to the cluster, such as an issuer or a policy.
	Tenant string `msgpack:"e,omitempty" json:"tenant"`
	// Action is a noun and a verb, such as "function.deploy". Name is that of the noun.
	Action string `msgpack:"k" json:"action"`
	Name   string `msgpack:"n,omitempty" json:"name"`
	// Version is the function's version that the change made or names, or 0.
	Version uint64 `msgpack:"w,omitempty" json:"version,omitempty"`
	// Detail is for people. Its wording can change between releases.
	Detail string `msgpack:"d,omitempty" json:"detail"`
	// Former: the tenant was deleted, and its name was used again. Only operators see such a record.
	Former bool `msgpack:"f,omitempty" json:"former,omitempty"`
}

// Compare orders records, oldest first.
func (r *AuditRecord) Compare(o *AuditRecord) int {
	return cmp.Or(cmp.Compare(r.UnixMs, o.UnixMs), cmp.Compare(r.Revision, o.Revision))
}

// Cursor returns the AuditQuery.Before that selects the records before r.
func (r *AuditRecord) Cursor() string { return fmt.Sprintf("%d-%d", r.UnixMs, r.Revision) }

// ParseAuditCursor returns a record that has only the place in the order that a cursor names.
func ParseAuditCursor(cursor string) (AuditRecord, error) {
	first, second, _ := strings.Cut(cursor, "-")
	ms, err1 := strconv.ParseInt(first, 10, 64)
	revision, err2 := strconv.ParseUint(second, 10, 64)
	if err1 != nil || err2 != nil {
		return AuditRecord{}, fmt.Errorf("%w: before %q: want the next of an earlier page", ErrInvalid, clip(cursor))
	}
	return AuditRecord{UnixMs: ms, Revision: revision}, nil
}

// MaxAuditPage limits the records of a page. A page of long records has fewer.
const MaxAuditPage = 500

// AuditQuery selects a page of audit records. Fields that are zero select everything.
type AuditQuery struct {
	Tenant string `json:"tenant,omitempty"`
	// SinceMs is the Unix time of the oldest record.
	SinceMs int64 `json:"since_ms,omitempty"`
	// Before is AuditPage.Next of the previous page.
	Before string `json:"before,omitempty"`
	// Limit is at most MaxAuditPage.
	Limit int `json:"limit,omitempty"`
}

// AuditPage has audit records, newest first.
type AuditPage struct {
	Records []AuditRecord `json:"records"`
	// Next is AuditQuery.Before for the older records, or empty if there are none.
	Next string `json:"next,omitempty"`
	// Off is always empty.
	Off string `json:"off,omitempty"`
}
