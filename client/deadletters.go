package client

import (
	"context"
	"io"
	"net/http"
	"net/url"

	"github.com/rubato-faas/rubato/api"
)

// DeadLetter is an asynchronous call that has failed its last attempt.
type DeadLetter struct {
	ID        string   `json:"id"`
	Function  string   `json:"function"`
	Qualifier string   `json:"qualifier,omitempty"`
	Zone      string   `json:"zone"`
	FailedMs  int64    `json:"failed_ms"` // Unix time
	Attempts  int      `json:"attempts"`
	Code      api.Code `json:"code"`
	Reason    string   `json:"reason"`
	// Response is the beginning of what the function returned last, such as an error document.
	Response     string   `json:"response,omitempty"`
	PayloadBytes int64    `json:"payload_bytes"`
	Inputs       []string `json:"inputs,omitempty"`
	// Groups are those that have failed with the call, outermost first. It is the final call of After, if that is set.
	Groups []string `json:"groups,omitempty"`
	After  string   `json:"after,omitempty"`
}

// DeadLetterStore has the dead letters of one place: the hub, a region or an edge site.
type DeadLetterStore struct {
	client *Client
	path   string
	group  string
}

// DeadLettersAt returns the dead letters at the place of a zone, or with "" at that of the gateway. Only gateways of
// the hub and of regions reach other places.
func (c *Client) DeadLettersAt(zone string) DeadLetterStore {
	if zone == "" {
		return DeadLetterStore{client: c, path: "/v1/dead-letters"}
	}
	return DeadLetterStore{client: c, path: "/v1/zones/" + url.PathEscape(zone) + "/dead-letters"}
}

// InGroup returns a store whose List has only the letters of a group and of its inner groups. s must be that of the
// group's zone.
func (s DeadLetterStore) InGroup(id string) DeadLetterStore {
	s.group = id
	return s
}

func (s DeadLetterStore) pathOf(id, rest string) string {
	return s.path + "/" + url.PathEscape(id) + rest
}

// List returns a page of letters, in order of their IDs. function is "" for all, and after is "" for the first page.
// next is the value of after for the next page, or "" on the last one.
func (s DeadLetterStore) List(ctx context.Context, function, after string) (_ []DeadLetter, next string, _ error) {
	var page struct {
		DeadLetters []DeadLetter `json:"dead_letters"`
		Next        string       `json:"next"`
	}
	params := url.Values{"function": {function}, "after": {after}}
	if s.group != "" {
		params.Set("group", s.group)
	}
	err := s.client.get(ctx, s.path+"?"+params.Encode(), &page)
	return page.DeadLetters, page.Next, err
}

// Get returns one letter.
func (s DeadLetterStore) Get(ctx context.Context, id string) (DeadLetter, error) {
	return get[DeadLetter](ctx, s.client, s.pathOf(id, ""))
}

// Payload returns the payload of a letter.
func (s DeadLetterStore) Payload(ctx context.Context, id string) ([]byte, error) {
	resp, err := s.client.do(ctx, request{method: http.MethodGet, path: s.pathOf(id, "/payload"), idempotent: true})
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	return io.ReadAll(resp.Body)
}

// Resend queues the call of a letter again, deletes the letter, and returns the new call's ID. It is safe to retry.
func (s DeadLetterStore) Resend(ctx context.Context, id string) (string, error) {
	return s.resend(ctx, s.pathOf(id, "/resend"))
}

// ResendIncomplete is Resend, but the final call of a group then runs although members have failed.
func (s DeadLetterStore) ResendIncomplete(ctx context.Context, id string) (string, error) {
	return s.resend(ctx, s.pathOf(id, "/resend?incomplete=true"))
}

func (s DeadLetterStore) resend(ctx context.Context, path string) (string, error) {
	var out struct {
		ID string `json:"id"`
	}
	err := s.client.json(ctx, request{method: http.MethodPost, path: path, idempotent: true}, &out)
	return out.ID, err
}

// Delete deletes a letter.
func (s DeadLetterStore) Delete(ctx context.Context, id string) error {
	return s.client.json(ctx, request{method: http.MethodDelete, path: s.pathOf(id, "")}, nil)
}

// DeadLetters is DeadLetterStore.List at the gateway's place.
func (c *Client) DeadLetters(ctx context.Context, function, after string) (_ []DeadLetter, next string, _ error) {
	return c.DeadLettersAt("").List(ctx, function, after)
}

// DeadLetter is DeadLetterStore.Get at the gateway's place.
func (c *Client) DeadLetter(ctx context.Context, id string) (DeadLetter, error) {
	return c.DeadLettersAt("").Get(ctx, id)
}

// DeadLetterPayload is DeadLetterStore.Payload at the gateway's place.
func (c *Client) DeadLetterPayload(ctx context.Context, id string) ([]byte, error) {
	return c.DeadLettersAt("").Payload(ctx, id)
}

// ResendDeadLetter is DeadLetterStore.Resend at the gateway's place.
func (c *Client) ResendDeadLetter(ctx context.Context, id string) (string, error) {
	return c.DeadLettersAt("").Resend(ctx, id)
}

// DeleteDeadLetter is DeadLetterStore.Delete at the gateway's place.
func (c *Client) DeleteDeadLetter(ctx context.Context, id string) error {
	return c.DeadLettersAt("").Delete(ctx, id)
}
