package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// restoreAuthor is the author of a restore's changes in the audit log.
const restoreAuthor = "restore"

// auditPage returns a page of the audit log. A leader of 0.5.0 replies with its status, and so with nil for Records.
func (s *site) auditPage(ctx context.Context, q api.AuditQuery) (api.AuditPage, error) {
	arg, err := json.Marshal(catalog.AuditRequest{AuditQuery: q, Operator: true})
	if err != nil {
		return api.AuditPage{}, err
	}
	return query[api.AuditPage](ctx, s, "audit", string(arg))
}

// auditRecords reads the audit log, oldest first.
func (s *site) auditRecords(ctx context.Context) (all []api.AuditRecord, err error) {
	for q := (api.AuditQuery{}); ; {
		page, err := s.auditPage(ctx, q)
		if err != nil {
			return nil, fmt.Errorf("audit log: %w", err)
		}
		if all, q.Before = append(all, page.Records...), page.Next; q.Before == "" {
			slices.Reverse(all)
			return all, nil
		}
	}
}

// restoreAudit adds records to the audit log, which skips those that it has. Nothing depends on them, so a cluster
// without an audit log only gets a warning.
func (s *site) restoreAudit(ctx context.Context, records []api.AuditRecord, progress io.Writer) (n int, err error) {
	if len(records) == 0 {
		return 0, nil
	}
	page, err := s.auditPage(ctx, api.AuditQuery{Limit: 1})
	if err != nil {
		return 0, fmt.Errorf("audit log: %w", err)
	}
	if page.Records == nil || page.Off != "" {
		fmt.Fprintf(progress, "warning: %d audit records are not restored: %s. Then run this command again\n",
			len(records), catalog.AuditOff)
		return 0, nil
	}
	for _, batch := range catalog.AuditBatches(records) {
		if _, err := s.change(ctx, catalog.Command{Kind: catalog.RestoreAudit, Records: batch}); err != nil {
			return 0, fmt.Errorf("audit log: %w", err)
		}
	}
	return len(records), nil
}
