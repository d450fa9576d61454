package deadletter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/callid"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Queue takes the asynchronous calls of the store's zone.
type Queue interface {
	InvokeAsync(ctx context.Context, inv *api.Invocation) error
	// Result returns api.ErrNotFound for a call that is neither queued nor has a record.
	Result(ctx context.Context, tenant, id string) (a *wire.Response, pending bool, err error)
}

// claimTTL is how long a zone's claim on a letter lasts at least.
const claimTTL = time.Hour

const resendPurpose = "resend"

// Resend queues the call of a letter under a derived ID, which it returns, and deletes the letter. Repeating it queues
// nothing more. Each zone has its own queue, so the zone first claims the letter against the others of its site.
// incomplete is api.Group.Incomplete for a final call.
func (s *Store) Resend(ctx context.Context, q Queue, tenant, id string, incomplete bool) (string, error) {
	claim, newID := objectstore.ResentKey(tenant, id), callid.Derive(id, resendPurpose)
	h, payload, err := s.get(ctx, tenant, id)
	if errors.Is(err, api.ErrNotFound) {
		if resent, err := s.exists(ctx, claim); resent || err != nil {
			return newID, err
		}
	}
	if err != nil {
		return "", err
	}
	if len(payload) > api.MaxPayloadBytes && h.Code == api.CodeTooLarge { // a source's message
		return "", fmt.Errorf("%w: its payload has %d bytes, and a call can take %d (show --payload prints it)",
			api.ErrTooLarge, len(payload), api.MaxPayloadBytes)
	}
	if err := s.checkResend(ctx, tenant, &h.Letter); err != nil {
		return "", err
	}
	info, err := s.objects.Create(ctx, claim, strings.NewReader(s.zone))
	claimed := err == nil
	if !claimed && !errors.Is(err, api.ErrExists) {
		return "", err
	}
	if info.Digest != api.SHA256([]byte(s.zone)) {
		return "", fmt.Errorf("%w: another zone has begun to resend dead letter %s: retry at a gateway of that "+
			"zone, or here in two hours", api.ErrExists, id)
	}
	if _, _, err = q.Result(ctx, tenant, newID); errors.Is(err, api.ErrNotFound) {
		err = s.queue(ctx, q, h, payload, incomplete)
	}
	if err != nil {
		if claimed && !errors.Is(err, api.ErrUnavailable) { // else the call may be queued
			err = errors.Join(err, s.objects.Delete(ctx, claim))
		}
		return "", err
	}
	return newID, s.remove(ctx, objectstore.DeadLetterKey(tenant, id, h.Function), objectstore.DeadLetterPrefix(tenant))
}

// queue queues the call of a letter, without its deadline, and for the version that its name means now.
func (s *Store) queue(ctx context.Context, q Queue, h *header, payload []byte, incomplete bool) error {
	failed, err := wire.DecodeStored(h.Call)
	if err != nil {
		return fmt.Errorf("read dead letter %s: %w", h.ID, err)
	}
	inv := callid.Again(failed, resendPurpose)
	inv.Version, inv.BudgetMs, inv.PayBytes = 0, 0, int64(len(payload))
	inv.Depth = 0 // it starts a new chain
	if inv.Group != nil {
		inv.Group.Replaces = h.ID
		inv.Group.Incomplete = incomplete
	}
	if len(payload) <= api.InlineBytes {
		inv.Payload = payload
		return q.InvokeAsync(ctx, inv)
	}
	inv.PayRef = objectstore.BodyKey(inv.Tenant, inv.ID)
	_, err = s.objects.Create(ctx, inv.PayRef, bytes.NewReader(payload))
	created := err == nil
	if !created && !errors.Is(err, api.ErrExists) {
		return err
	}
	if err = q.InvokeAsync(ctx, inv); created && err != nil && !errors.Is(err, api.ErrUnavailable) {
		err = errors.Join(err, s.objects.Delete(ctx, inv.PayRef))
	}
	return err
}
