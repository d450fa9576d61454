package session

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// FetchResults asks the leader for the results that it keeps for idempotency keys. They arrive like new ones. A
// scheduler calls it when it starts.
func (m *Manager) FetchResults() {
	if _, err := m.env.Admin.ResendResults(m.env.Tasks.Ctx, m.env.Zone); err != nil {
		m.env.Log.Debug("no results for idempotency keys from the leader", "err", err)
	}
}

// Results are resent in batches, with a pause after each. All at once would overflow the standbys' subscriptions.
const (
	resendBatch = 500
	resendPause = 10 * time.Millisecond
)

// ResendResults begins to send all kept results to the standbys, and returns their number.
func (c *Callers) ResendResults() int {
	all, subject := c.Core.Remembered(time.Now()), wire.SubjectLeader(c.env.Zone, "kept")
	c.env.Tasks.Go(func() {
		for batch := range slices.Chunk(all, resendBatch) {
			for i := range batch {
				c.env.Conn.Send(subject, &batch[i])
			}
			if !tasks.Sleep(c.env.Tasks.Ctx, resendPause) {
				return
			}
		}
	})
	return len(all)
}

func (c *Callers) onResult(m *messaging.Msg) {
	if c.env.Leader.Mine() && m.Subject != wire.SubjectForwardKept(c.env.Zone) { // its own message
		return
	}
	if k, ok := messaging.Decode[wire.Kept](c.env.Conn, m); ok && k.Call != nil && k.Response != nil {
		c.post(callers.Event{Kind: callers.EvRemember, Keyed: k.Call, Response: k.Response})
	}
}

// digestTimeout limits the wait for the digest of a payload that travels by reference.
const digestTimeout = time.Second

// identify sets Keyed of a call with an idempotency key. It can wait for a store, so do not call it on the loop.
func (e *env) identify(ctx context.Context, inv *api.Invocation) {
	if inv.IdemKey == "" {
		inv.Keyed = nil
		return
	}
	if inv.Forwarded != "" { // the other zone has done it
		return
	}
	k := api.NewKeyed(inv)
	inv.Keyed = k
	if inv.Same != "" {
		k.Digest = inv.Same
		return
	}
	if inv.PayRef == "" {
		sum := sha256.Sum256(inv.Payload)
		k.Bytes, k.Digest = int64(len(inv.Payload)), hex.EncodeToString(sum[:])
		return
	}
	// The reference itself says nothing: it is made from the call's ID, so each retry has another one.
	k.Bytes = inv.PayBytes
	ctx, cancel := context.WithTimeout(ctx, digestTimeout)
	defer cancel()
	var err error
	switch {
	case inv.Async && e.Async != nil:
		k.Digest, err = e.Async.Digest(ctx, inv)
	case !inv.Async && e.Results != nil:
		info, statErr := e.Results.Stat(ctx, inv.PayRef)
		k.Digest, err = info.Digest, statErr
	}
	if err != nil {
		e.Log.Debug("idempotency key: payloads are compared by length only", "id", inv.ID, "err", err)
	}
}
