package globald

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// auditLog stamps the changes that it commits, so that the catalog records them, and serves the records. It is safe for
// concurrent use, except for checkIfDue.
type auditLog struct {
	self *replica
	// blocked: the last check found a replica that may not read stamps. Changes then go without, and do not wait for
	// another check.
	blocked atomic.Bool

	next time.Time // of checkIfDue; owned by the loop
}

// auditCheckInterval is how often a blocked leader asks the other replicas again.
const auditCheckInterval = 2 * time.Second

var errAuditOff = fmt.Errorf("%w: %s", api.ErrInvalid, catalog.AuditOff)

// commit applies the command of a request, with the request's author.
func (s *catalogService) commit(ctx context.Context, c *wire.Control, cmd catalog.Command) (catalog.Result, error) {
	return s.audit.commit(ctx, cmd, c.Author, s.verify(c) == nil)
}

// commit applies a command, with a stamp if all replicas can read it.
func (a *auditLog) commit(ctx context.Context, cmd catalog.Command, author string, verified bool) (catalog.Result,
	error) {
	cmd.Stamp = nil // only the leader says who is verified
	if !cmd.IsAudited() || cmd.Validate() != nil {
		return a.self.raft.Apply(ctx, cmd)
	}
	optional := cmd.Version() < catalog.AuditVersion
	if a.isOff() && cmd.Kind == catalog.RecordAction {
		return catalog.Result{}, errAuditOff
	}
	if a.isOff() && optional {
		return a.self.raft.Apply(ctx, cmd)
	}
	stamped, err := cmd.Stamped(time.Now().UnixMilli(), author, verified)
	if err != nil {
		return catalog.Result{}, err
	}
	r, err := a.self.raft.Apply(ctx, stamped)
	if optional && errors.Is(err, api.ErrInvalid) { // the command is valid, so it was the check of the readers
		a.block()
		return a.self.raft.Apply(ctx, cmd)
	}
	return r, err
}

// block notes that a check has just failed.
func (a *auditLog) block() {
	if !a.blocked.Swap(true) {
		a.self.warn("the audit log is off: " + catalog.AuditOff)
	}
}

// isOff reports whether changes go without stamps. They never do once the log has an entry of catalog.AuditVersion.
func (a *auditLog) isOff() bool {
	version := 0
	_ = a.self.raft.ReadStale(func(c *catalog.Catalog) { version = c.Version() }) // after an error, Apply fails too
	return a.blocked.Load() && version < catalog.AuditVersion
}

// check asks the other replicas, unless the log shows that they read stamps.
func (a *auditLog) check(ctx context.Context) {
	if err := a.self.raft.MayWrite(ctx, catalog.AuditVersion); err == nil {
		a.blocked.Store(false)
	} else if errors.Is(err, api.ErrInvalid) {
		a.block()
	}
}

// checkIfDue finds out in the background when an upgrade is complete. Call it on the loop.
func (a *auditLog) checkIfDue() {
	if now := time.Now(); a.self.leads && a.blocked.Load() && !now.Before(a.next) {
		a.next = now.Add(auditCheckInterval)
		a.self.spawn(requestTimeout, a.check)
	}
}

// page replies to a query whose argument is a catalog.AuditRequest.
func (a *auditLog) page(ctx context.Context, q *wire.Query) *wire.QueryReply {
	var request catalog.AuditRequest
	if err := json.Unmarshal([]byte(q.Arg), &request); err != nil {
		return wire.NewQueryReply(q, nil, fmt.Errorf("%w: audit query: %w", api.ErrInvalid, err))
	}
	if !a.blocked.Load() {
		a.check(ctx)
	}
	var page api.AuditPage
	var rejection error
	err := a.self.raft.Read(ctx, func(c *catalog.Catalog) { page, rejection = c.Audit(request) })
	if err = errors.Join(err, rejection); err != nil {
		return wire.NewQueryReply(q, nil, err)
	}
	if a.isOff() {
		page.Off = catalog.AuditOff
	}
	b, err := json.Marshal(&page)
	return wire.NewQueryReply(q, b, err)
}
