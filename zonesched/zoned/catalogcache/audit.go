package catalogcache

import (
	"context"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// RecordAction adds an action that changes nothing in the catalog to the audit log. The coordinators set its time and
// its author.
func (d Deployer) RecordAction(ctx context.Context, r api.AuditRecord, requestID string) error {
	cmd := catalog.Command{Kind: catalog.RecordAction, RequestID: requestID, Records: []api.AuditRecord{r}}
	_, err := d.Commit(ctx, cmd)
	return err
}
