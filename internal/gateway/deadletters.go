package gateway

import (
	"fmt"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
)

// Letters in a page: by default, and at most. Each costs a read from the store.
const (
	defaultLetters = 100
	maxLetters     = 1000
)

// letterPage is one page of dead letters. Next is the ID to continue after, "" on the last page.
type letterPage struct {
	DeadLetters []deadletter.Letter `json:"dead_letters"`
	Next        string              `json:"next,omitempty"`
}

// listLetters serves GET /v1/dead-letters.
func (g *Gateway) listLetters(r *http.Request, c Caller) (any, error) {
	limit, err := countParam(r, "limit", defaultLetters, maxLetters)
	if err != nil {
		return nil, err
	}
	function := r.URL.Query().Get("function")
	if function != "" { // it need not exist
		if err := api.CheckFunction(function); err != nil {
			return nil, err
		}
	}
	letters, next, err := g.Deps.DeadLetters.List(r.Context(), c.Tenant, function, r.URL.Query().Get("after"), limit)
	return letterPage{letters, next}, err
}

// letter reads the dead letter in the path.
func (g *Gateway) letter(r *http.Request, c Caller) (deadletter.Letter, []byte, error) {
	if err := checkID(r.PathValue("id")); err != nil {
		return deadletter.Letter{}, nil, err
	}
	return g.Deps.DeadLetters.Get(r.Context(), c.Tenant, r.PathValue("id"))
}

// getLetter serves GET /v1/dead-letters/{id}.
func (g *Gateway) getLetter(r *http.Request, c Caller) (any, error) {
	l, _, err := g.letter(r, c)
	return l, err
}

// getLetterPayload serves GET /v1/dead-letters/{id}/payload.
func (g *Gateway) getLetterPayload(w http.ResponseWriter, r *http.Request, c Caller) error {
	if c.ReadOnly {
		return fmt.Errorf("%w: the payload of a dead letter can have its caller's cookies and keys, so it needs the role "+
			"deploy", ErrForbidden)
	}
	_, payload, err := g.letter(r, c)
	if err == nil {
		g.Pacer.Bytes(w, http.StatusOK, payload, false)
	}
	return err
}

// resendLetter serves POST /v1/dead-letters/{id}/resend.
func (g *Gateway) resendLetter(r *http.Request, c Caller) (any, error) {
	if err := checkID(r.PathValue("id")); err != nil {
		return nil, err
	}
	id, err := g.Deps.DeadLetters.Resend(r.Context(), g.Deps.Invoker, c.Tenant, r.PathValue("id"))
	return state{ID: id, State: "pending"}, err
}

// deleteLetter serves DELETE /v1/dead-letters/{id}.
func (g *Gateway) deleteLetter(r *http.Request, c Caller) (any, error) {
	if err := checkID(r.PathValue("id")); err != nil {
		return nil, err
	}
	return nil, g.Deps.DeadLetters.Delete(r.Context(), c.Tenant, r.PathValue("id"))
}
