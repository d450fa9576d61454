package admin

import (
	"context"
	"encoding/json"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/author"
)

// setAuthor tells a zone's leader who asks for a change.
func (c *Client) setAuthor(ctx context.Context, zone string, q *wire.Query) {
	if q.Author = author.Of(ctx); c.deps.Sign != nil {
		signature, _ := c.deps.Sign(q.Signed(zone)) // without a key, the author is unverified
		q.Signature = string(signature)
	}
}

// Audit returns a page of the coordinators' audit log.
func (c *Client) Audit(ctx context.Context, q catalog.AuditRequest) (api.AuditPage, error) {
	arg, err := json.Marshal(&q)
	if err != nil {
		return api.AuditPage{}, err
	}
	return queryCoordinator[api.AuditPage](ctx, c, "audit", string(arg))
}
