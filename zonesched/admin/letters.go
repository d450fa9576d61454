package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
)

// Replies about dead letters must fit into one message.
const (
	// MaxLettersPerPage limits a LetterPage. A letter has up to 8 kB of text.
	MaxLettersPerPage = 50
	// LetterChunkBytes limits the part of a payload in a reply.
	LetterChunkBytes = 256 << 10
	// maxLetterBytes limits the payload that a site can make a gateway hold. A source's message can exceed that of a call.
	maxLetterBytes = 4 * api.MaxPayloadBytes
)

// LetterQuery selects dead letters at the place of a zone.
type LetterQuery struct {
	Tenant string `json:"tenant"`
	// ID names one letter, and Offset a position in its payload.
	ID     string `json:"id,omitempty"`
	Offset int    `json:"offset,omitempty"`
	// Incomplete lets a resent final call run although members of its group have failed.
	Incomplete bool `json:"incomplete,omitempty"`
	// Function, Group, After and Limit select a page, as in deadletter.Filter.
	Function string `json:"function,omitempty"`
	Group    string `json:"group,omitempty"`
	After    string `json:"after,omitempty"`
	Limit    int    `json:"limit,omitempty"`
	// Total asks for LetterPage.Total, which lists the keys of all of the tenant's letters.
	Total bool `json:"total,omitempty"`
}

// Filter returns the letters that q selects.
func (q LetterQuery) Filter() deadletter.Filter {
	return deadletter.Filter{Tenant: q.Tenant, Function: q.Function, Group: q.Group}
}

// LetterPage is one page of dead letters. Next is the ID to continue after, "" on the last page.
type LetterPage struct {
	DeadLetters []deadletter.Letter `json:"dead_letters"`
	Next        string              `json:"next,omitempty"`
	Total       int                 `json:"total,omitempty"` // of all pages
}

// Letters are the dead letters of a zone's place. Its leader serves them, so that a site needs no open port.
type Letters struct {
	client *Client
	zone   string
}

// Letters returns the dead letters at the place of a zone.
func (c *Client) Letters(zone string) Letters { return Letters{c, zone} }

// Count returns the number of letters of a tenant or a function.
func (l Letters) Count(ctx context.Context, q LetterQuery) (int, error) {
	return ask(ctx, l.client, l.zone, QueryCountLetters, q)
}

// List returns a page.
func (l Letters) List(ctx context.Context, q LetterQuery) (LetterPage, error) {
	page, err := ask(ctx, l.client, l.zone, QueryLetters, q)
	if q.Group != "" { // Only for 0.11.0, which ignores the filter.
		page.DeadLetters = slices.DeleteFunc(page.DeadLetters, func(l deadletter.Letter) bool { return l.Groups == nil })
	}
	return page, err
}

// Get returns one letter.
func (l Letters) Get(ctx context.Context, q LetterQuery) (deadletter.Letter, error) {
	return ask(ctx, l.client, l.zone, QueryLetter, q)
}

// Payload returns the whole payload of a letter.
func (l Letters) Payload(ctx context.Context, q LetterQuery) ([]byte, error) {
	var payload []byte
	for len(payload) <= maxLetterBytes {
		q.Offset = len(payload)
		chunk, err := ask(ctx, l.client, l.zone, QueryLetterPayload, q)
		if err != nil {
			return nil, err
		}
		payload = append(payload, chunk...)
		if len(chunk) < LetterChunkBytes {
			return payload, nil
		}
	}
	return nil, fmt.Errorf("%w: the payload has more than %d bytes: use a gateway of zone %s", api.ErrTooLarge,
		maxLetterBytes, l.zone)
}

// Resend queues the call of a letter in the zone, and returns its new ID.
func (l Letters) Resend(ctx context.Context, q LetterQuery) (string, error) {
	return ask(ctx, l.client, l.zone, QueryResendLetter, q)
}

// Delete removes a letter.
func (l Letters) Delete(ctx context.Context, q LetterQuery) error {
	_, err := ask(ctx, l.client, l.zone, QueryDeleteLetter, q)
	return err
}

// LocalLetters serves the same from the store of this place, which needs no leader.
type LocalLetters struct {
	Store *deadletter.Store
	Queue deadletter.Queue
}

// List returns a page.
func (l LocalLetters) List(ctx context.Context, q LetterQuery) (LetterPage, error) {
	letters, next, err := l.Store.List(ctx, q.Filter(), q.After, q.Limit)
	page := LetterPage{DeadLetters: letters, Next: next}
	if err == nil && q.Total {
		page.Total, err = l.Store.Count(ctx, q.Filter())
	}
	return page, err
}

// Get returns one letter.
func (l LocalLetters) Get(ctx context.Context, q LetterQuery) (deadletter.Letter, error) {
	letter, _, err := l.Store.Get(ctx, q.Tenant, q.ID)
	return letter, err
}

// Payload returns the whole payload of a letter.
func (l LocalLetters) Payload(ctx context.Context, q LetterQuery) ([]byte, error) {
	_, payload, err := l.Store.Get(ctx, q.Tenant, q.ID)
	return payload, err
}

// Resend queues the call of a letter, and returns its new ID.
func (l LocalLetters) Resend(ctx context.Context, q LetterQuery) (string, error) {
	return l.Store.Resend(ctx, l.Queue, q.Tenant, q.ID, q.Incomplete)
}

// Delete removes a letter.
func (l LocalLetters) Delete(ctx context.Context, q LetterQuery) error {
	return l.Store.Delete(ctx, q.Tenant, q.ID)
}
