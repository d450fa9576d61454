package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// restoreAuthor is the author of a restore's changes in the audit log.
const restoreAuthor = "restore"

// auditPage returns a page of the audit log.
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

// restoreAudit adds records to the audit log, which skips those that it has.
func (s *site) restoreAudit(ctx context.Context, records []api.AuditRecord) (int, error) {
	for _, batch := range catalog.AuditBatches(records) {
		if _, err := s.change(ctx, catalog.Command{Kind: catalog.RestoreAudit, Records: batch}); err != nil {
			return 0, fmt.Errorf("audit log: %w", err)
		}
	}
	return len(records), nil
}
