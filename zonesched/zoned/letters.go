package zoned

import (
	"context"
	"fmt"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/internal/query"
)

// registerLetters serves this place's dead letters to the gateways of other places, and their number to leaders.
func (q *queries) registerLetters(m *query.Mux) {
	admin.QueryLetterTotal.Handle(m, infallible(func(query.None) *uint32 {
		if !q.health.listed.Load() {
			return nil
		}
		return new(q.health.letters.Load())
	}))
	if q.deps.Async == nil {
		return
	}
	local := admin.LocalLetters{Store: q.deps.Async.Letters, Queue: q.sched.sessions}
	handleLetters(m, admin.QueryLetters, local.List)
	handleLetters(m, admin.QueryLetter, local.Get)
	handleLetters(m, admin.QueryResendLetter, local.Resend)
	handleLetters(m, admin.QueryCountLetters, func(ctx context.Context, of admin.LetterQuery) (int, error) {
		return local.Store.Count(ctx, of.Filter())
	})
	handleLetters(m, admin.QueryLetterPayload, func(ctx context.Context, of admin.LetterQuery) ([]byte, error) {
		payload, err := local.Payload(ctx, of)
		rest := payload[min(max(of.Offset, 0), len(payload)):]
		return rest[:min(len(rest), admin.LetterChunkBytes)], err
	})
	handleLetters(m, admin.QueryDeleteLetter, func(ctx context.Context, of admin.LetterQuery) (struct{}, error) {
		return struct{}{}, local.Delete(ctx, of)
	})
}

// handleLetters registers a handler, behind a check of what becomes a part of keys and subjects.
func handleLetters[R any](m *query.Mux, k query.Kind[admin.LetterQuery, R], serve query.Handler[admin.LetterQuery, R]) {
	k.Handle(m, func(ctx context.Context, of admin.LetterQuery) (none R, _ error) {
		if api.CheckName("tenant", of.Tenant) != nil || strings.ContainsAny(of.ID, "/.*> \t\r\n") {
			return none, fmt.Errorf("%w: want a tenant, and the ID of a call or none", api.ErrInvalid)
		}
		of.Limit = min(max(of.Limit, 1), admin.MaxLettersPerPage)
		return serve(ctx, of)
	})
}
