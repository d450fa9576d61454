package catalog

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode"

	"github.com/rubato-faas/rubato/api"
)

// A command with a Stamp leaves an audit record if it changes something. No Result depends on the records, so their
// wording and their limits are not part of the log's format.

// Limits of a record's text. Longer text is cut.
const (
	maxAuditName   = 256
	maxAuditDetail = 1024
)

// Stamp says who has asked for a command, and when. The coordinators' leader sets it.
type Stamp struct {
	UnixMs   int64  `msgpack:"t"`
	Author   string `msgpack:"a,omitempty"`
	Verified bool   `msgpack:"v,omitempty"`
	// Sum is the SHA-256 of the encoded command without its stamp. It identifies a retry, whose stamp differs.
	Sum Hash `msgpack:"s"`
}

// Stamped returns the command with a stamp.
func (c Command) Stamped(unixMs int64, author string, verified bool) (Command, error) {
	sent := c // without what the leader adds, which can differ for a retry
	sent.Stamp = nil
	sent.EagerIfNew = false
	if sent.Kind == PutFunction {
		sent.Marks = nil
	}
	sent.KeepEarlier = false
	raw, err := EncodeCommand(sent)
	c.Stamp = &Stamp{UnixMs: unixMs, Author: oneLine(author, maxAuditName), Verified: verified, Sum: sha256.Sum256(raw)}
	return c, err
}

// IsAudited reports whether the command should get a stamp. The others are what daemons find out, or their bookkeeping.
func (c *Command) IsAudited() bool {
	switch c.Kind {
	case PutZone, DeleteZone, PutTenant, DeleteTenant, PutPool, RollbackPool, PutShares, ConfirmPurge, RaiseLimits:
		return false
	case PutFunction:
		return c.Function == nil || !c.Function.IsModel()
	}
	return true
}

func (c *Command) validateRecords() error {
	if n := len(c.Records); n == 0 || n > api.MaxAuditPage || c.Kind == RecordAction && n > 1 {
		return fmt.Errorf("%w: %v with %d records", api.ErrInvalid, c.Kind, n)
	}
	return nil
}

// auditedChange is change with the command's audit record.
func (c *Catalog) auditedChange(index uint64, cmd *Command) Result {
	old := c.subject(cmd)
	r := c.change(index, cmd)
	if r.Code != api.CodeOK || r.Rev != index {
		return r
	}
	if cmd.Kind == SetAccess && isRecreation(old, cmd.Resource) {
		c.audit.markFormer(cmd.Resource.Tenant)
	}
	if cmd.Stamp != nil {
		c.record(index, cmd.Stamp, describe(cmd, old, r))
	}
	return r
}

// subject returns the entry that a command is about, or an empty one.
func (c *Catalog) subject(cmd *Command) *Entry {
	var e *Entry
	switch cmd.Kind {
	case PutFunction:
		e = c.get(FunctionEntry, cmd.Function.ID())
	case PutPolicy:
		e = c.get(PolicyEntry, singleKey)
	case SetResource, SetAccess:
		e = c.get(ResourceEntry, cmd.Resource.Key())
	default:
		e = c.get(FunctionEntry, cmd.Tenant+"/"+cmd.Name)
	}
	if e == nil {
		return &Entry{}
	}
	return e
}

// isRecreation reports whether r gives the name of a deleted tenant to a new one.
func isRecreation(old *Entry, r *api.Resource) bool {
	return r.Account != nil && !r.Account.Gone() && old.Resource != nil && old.Resource.Account.Gone()
}

func (c *Catalog) record(index uint64, s *Stamp, r api.AuditRecord) {
	r.UnixMs, r.Revision, r.Author, r.Verified, r.Former = s.UnixMs, index, s.Author, s.Verified, false
	for !c.audit.add(tidy(r)) { // a restored record has its place
		r.UnixMs++
	}
}

// addRecords executes RecordAction and RestoreAudit. They change no entry.
func (c *Catalog) addRecords(index uint64, cmd *Command) Result {
	switch {
	case cmd.Stamp == nil:
		return reject(api.CodeInvalid, "%v without a stamp", cmd.Kind)
	case cmd.Kind == RecordAction:
		c.record(index, cmd.Stamp, cmd.Records[0])
	default:
		for _, r := range cmd.Records {
			r.Verified = r.Verified && cmd.Stamp.Verified
			c.audit.add(tidy(r))
		}
	}
	return Result{Rev: c.Revision()}
}

// tidy makes a record safe to print, and limits its size.
func tidy(r api.AuditRecord) api.AuditRecord {
	for _, s := range []*string{&r.Author, &r.Tenant, &r.Action, &r.Name} {
		*s = oneLine(*s, maxAuditName)
	}
	r.Detail, r.UnixMs = oneLine(r.Detail, maxAuditDetail), max(r.UnixMs, 0)
	return r
}

// oneLine replaces what is not printable, and cuts the text to a number of bytes.
func oneLine(s string, limit int) string {
	s = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, s)
	if len(s) > limit {
		return strings.ToValidUTF8(s[:limit-len("...")], "") + "..."
	}
	return s
}
