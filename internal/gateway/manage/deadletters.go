package manage

import (
	"fmt"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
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
func (m *API) listLetters(r *http.Request, c gateway.Caller) (any, error) {
	limit, err := httpio.CountParam(r, "limit", defaultLetters, maxLetters)
	if err != nil {
		return nil, err
	}
	function := r.URL.Query().Get("function")
	if function != "" { // it need not exist
		if err := api.CheckFunction(function); err != nil {
			return nil, err
		}
	}
	letters, next, err := m.Deps.DeadLetters.List(r.Context(), c.Tenant, function, r.URL.Query().Get("after"), limit)
	return letterPage{letters, next}, err
}

// letter reads the dead letter in the path.
func (m *API) letter(r *http.Request, c gateway.Caller) (deadletter.Letter, []byte, error) {
	if err := gateway.CheckID(r.PathValue("id")); err != nil {
		return deadletter.Letter{}, nil, err
	}
	return m.Deps.DeadLetters.Get(r.Context(), c.Tenant, r.PathValue("id"))
}

// getLetter serves GET /v1/dead-letters/{id}.
func (m *API) getLetter(r *http.Request, c gateway.Caller) (any, error) {
	l, _, err := m.letter(r, c)
	return l, err
}

// getLetterPayload serves GET /v1/dead-letters/{id}/payload.
func (m *API) getLetterPayload(w http.ResponseWriter, r *http.Request, c gateway.Caller) error {
	if c.ReadOnly {
		return fmt.Errorf("%w: the payload of a dead letter can have its caller's cookies and keys, so it needs the role "+
			"deploy", gateway.ErrForbidden)
	}
	_, payload, err := m.letter(r, c)
	if err == nil {
		m.Gateway.Pacer.Bytes(w, http.StatusOK, payload, false)
	}
	return err
}

// resendLetter serves POST /v1/dead-letters/{id}/resend.
func (m *API) resendLetter(r *http.Request, c gateway.Caller) (any, error) {
	if err := gateway.CheckID(r.PathValue("id")); err != nil {
		return nil, err
	}
	id, err := m.Deps.DeadLetters.Resend(r.Context(), m.Gateway.Deps.Invoker, c.Tenant, r.PathValue("id"))
	return map[string]string{"id": id, "state": "pending"}, err
}

// deleteLetter serves DELETE /v1/dead-letters/{id}.
func (m *API) deleteLetter(r *http.Request, c gateway.Caller) (any, error) {
	if err := gateway.CheckID(r.PathValue("id")); err != nil {
		return nil, err
	}
	return nil, m.Deps.DeadLetters.Delete(r.Context(), c.Tenant, r.PathValue("id"))
}
