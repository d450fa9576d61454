package asyncq

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"
)

// Purge removes all calls and records of a tenant. It leaves their large payloads, which are objects of the tenant.
func (q *Queue) Purge(ctx context.Context, tenant string) error {
	if err := q.stream.Purge(ctx, jetstream.WithPurgeSubject(q.subject("*", tenant, "*"))); err != nil {
		return fmt.Errorf("asyncq purge calls of %s: %w", tenant, err)
	}
	s, err := q.js.Stream(ctx, "KV_"+q.records.Bucket())
	if err == nil {
		err = s.Purge(ctx, jetstream.WithPurgeSubject("$KV."+q.records.Bucket()+"."+recordKey(tenant, ">")))
	}
	if err != nil {
		return fmt.Errorf("asyncq purge records of %s: %w", tenant, err)
	}
	q.written.mu.Lock()
	defer q.written.mu.Unlock()
	delete(q.written.of, tenant)
	return nil
}
