package zoned

import (
	"context"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/author"
)

// withAuthor returns the context for a query from the bus. Edge sites can send queries too, so the leader vouches for
// an author only if the sender has.
func (k *HubKey) withAuthor(ctx context.Context, q *wire.Query) context.Context {
	if key, _ := k.file.Current(); q.Signature != "" && key.Verify(q.Signed(k.cfg.Zone), []byte(q.Signature)) {
		return author.With(ctx, q.Author)
	}
	return author.Claimed(ctx, q.Author)
}
