package manage

import (
	"context"
	"fmt"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// Letters in a page: by default, and at most. Each costs a read from the store.
const (
	defaultLetters = 100
	maxLetters     = 1000
)

// letterStore has the dead letters of one place.
type letterStore interface {
	List(context.Context, admin.LetterQuery) (admin.LetterPage, error)
	Get(context.Context, admin.LetterQuery) (deadletter.Letter, error)
	Payload(context.Context, admin.LetterQuery) ([]byte, error)
	Resend(context.Context, admin.LetterQuery) (string, error)
	Delete(context.Context, admin.LetterQuery) error
}

// lettersOf returns the store of the zone in the path, or else that of this place, and the letter in the path, if any.
func (m *API) lettersOf(r *http.Request, c gateway.Caller) (letterStore, admin.LetterQuery, error) {
	z, zone := m.admin.zones, r.PathValue("zone")
	q := admin.LetterQuery{Tenant: c.Tenant, ID: r.PathValue("id")}
	if err := gateway.CheckID(q.ID); err != nil && q.ID != "" {
		return nil, q, err
	}
	switch {
	case zone == "" || zone == z.own:
		return admin.LocalLetters{Store: m.Deps.DeadLetters, Queue: m.Gateway.Deps.Invoker}, q, nil
	case !z.place.Trusted():
		return nil, q, fmt.Errorf("%w: %v serves only its own dead letters. For those of another place, use a gateway of "+
			"the hub or of a region", api.ErrDenied, z.place)
	}
	return z.admin.Letters(zone), q, z.checkHosts(c.Tenant, zone)
}

// listLetters serves GET /v1/dead-letters.
func (m *API) listLetters(r *http.Request, c gateway.Caller) (any, error) {
	store, q, err := m.lettersOf(r, c)
	if err != nil {
		return nil, err
	}
	q.Limit, err = httpio.CountParam(r, "limit", defaultLetters, maxLetters)
	if err != nil {
		return nil, err
	}
	q.Function = r.URL.Query().Get("function") // it need not exist
	q.Group = r.URL.Query().Get("group")
	q.After = r.URL.Query().Get("after")
	q.Total = r.URL.Query().Get("total") == "true"
	if err := api.CheckFunction(q.Function); err != nil && q.Function != "" {
		return nil, err
	}
	if err := gateway.CheckID(q.Group); err != nil && q.Group != "" {
		return nil, err
	}
	page, err := store.List(r.Context(), q)
	if q.After != "" || q.Group != "" || r.PathValue("zone") != "" {
		return page, err
	}
	return firstLetters{page, m.admin.zones, q}, err
}

// firstLetters is the first page of this place's letters. It is a gateway.Warner.
type firstLetters struct {
	admin.LetterPage
	zones zones
	query admin.LetterQuery
}

// Warnings names the other places that have letters, and those that may have.
func (p firstLetters) Warnings(ctx context.Context) (warnings []string) {
	z := p.zones
	onlyHere := fmt.Sprintf("these are only the dead letters of %v", z.place)
	if !z.place.Trusted() {
		return []string{onlyHere + ". " + places.NoteOwnLetters}
	}
	listing, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	others, err := z.admin.OtherPlaces(listing, z.place, p.query.Tenant)
	if err != nil {
		return []string{onlyHere + ": the coordinators have not listed the other places"}
	}
	var online, unknown, found []string
	for _, other := range others {
		if other.Offline {
			unknown = append(unknown, other.Zone)
		} else {
			online = append(online, other.Zone)
		}
	}
	counts := fanout.Ask(ctx, fanout.Only(online...), placeTimeout, func(ctx context.Context, zone string) (int, error) {
		return z.admin.Letters(zone).Count(ctx, p.query)
	})
	for _, count := range counts.Replies {
		if count.Value > 0 {
			found = append(found, fmt.Sprintf("%s (%d)", count.Zone, count.Value))
		}
	}
	unknown = append(unknown, counts.Missing...)
	if len(found) > 0 {
		warnings = append(warnings, "other places have dead letters, which --zone selects: "+gateway.ListNames(found))
	}
	if len(unknown) > 0 {
		warnings = append(warnings, "these zones may have dead letters, but are offline: "+
			gateway.ListNames(unknown))
	}
	return warnings
}

// getLetter serves GET /v1/dead-letters/{id}.
func (m *API) getLetter(r *http.Request, c gateway.Caller) (any, error) {
	store, q, err := m.lettersOf(r, c)
	if err != nil {
		return nil, err
	}
	return store.Get(r.Context(), q)
}

// getLetterPayload serves GET /v1/dead-letters/{id}/payload.
func (m *API) getLetterPayload(w http.ResponseWriter, r *http.Request, c gateway.Caller) error {
	if c.ReadOnly {
		return fmt.Errorf("%w: the payload of a dead letter can have its caller's cookies and keys, so it needs the role "+
			"deploy", gateway.ErrForbidden)
	}
	store, q, err := m.lettersOf(r, c)
	if err != nil {
		return err
	}
	payload, err := store.Payload(r.Context(), q)
	if err == nil {
		m.Gateway.Pacer.Bytes(w, http.StatusOK, payload, false)
	}
	return err
}

// resendLetter serves POST /v1/dead-letters/{id}/resend.
func (m *API) resendLetter(r *http.Request, c gateway.Caller) (any, error) {
	store, q, err := m.lettersOf(r, c)
	if err != nil {
		return nil, err
	}
	q.Incomplete = r.URL.Query().Get("incomplete") == "true"
	id, err := store.Resend(r.Context(), q)
	return map[string]string{"id": id, "state": "pending"}, err
}

// deleteLetter serves DELETE /v1/dead-letters/{id}.
func (m *API) deleteLetter(r *http.Request, c gateway.Caller) (any, error) {
	store, q, err := m.lettersOf(r, c)
	if err != nil {
		return nil, err
	}
	return nil, store.Delete(r.Context(), q)
}
