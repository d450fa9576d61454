package manage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// ifMatch returns the version that a request's If-Match names, 0 for "If-None-Match: *", or nil without either.
func ifMatch(r *http.Request) (*uint64, error) {
	match, noneMatch := r.Header.Get("If-Match"), r.Header.Get("If-None-Match")
	version, isVersion := api.ParseVersion(strings.Trim(strings.TrimPrefix(match, "W/"), `"`)) // proxies weaken tags
	switch {
	case match == "" && noneMatch == "":
		return nil, nil
	case match == "*" && noneMatch == "" && r.Method == http.MethodDelete: // only what exists can be deleted
		return nil, nil
	case match == "" && noneMatch == "*":
		return new(uint64), nil
	case isVersion && noneMatch == "":
		return &version, nil
	}
	return nil, fmt.Errorf(`%w: want either the header If-Match with one version, like "7", or If-None-Match: *`,
		api.ErrInvalid)
}

// etag is the ETag of a function: its newest version, as If-Match takes it.
func (v functionView) ETag() string { return `"` + strconv.FormatUint(v.Version, 10) + `"` }

// maxMerges limits how often a change is merged with the state that others have just replaced. In each round, one of
// the concurrent changes succeeds.
const maxMerges = 100

// Merge calls change until it is based on the current state. change must read that state again each time.
func Merge(ctx context.Context, change func() (any, error)) (any, error) {
	for attempt := 1; ; attempt++ {
		out, err := change()
		if !errors.Is(err, api.ErrPrecondition) || attempt == maxMerges || ctx.Err() != nil {
			return out, err
		}
	}
}

// changeRequest is a request that changes a function, with the body that each merge decodes again.
type changeRequest struct {
	*http.Request
	id    string  // see requestID
	keyed bool    // id is an idempotency key
	want  *uint64 // see ifMatch
	body  []byte
}

func readChange(r *http.Request, c gateway.Caller) (_ *changeRequest, err error) {
	ch := &changeRequest{Request: r}
	if ch.id, err = gateway.ChangeID(r, c); err != nil {
		return nil, err
	}
	if ch.want, err = ifMatch(r); err != nil {
		return nil, err
	}
	ch.keyed = ch.id != c.RequestID
	if ch.body, err = io.ReadAll(io.LimitReader(r.Body, httpio.MaxJSON+1)); err != nil { // decode rejects the last byte
		return nil, httpio.ReadError(err)
	}
	return ch, nil
}

func (ch *changeRequest) decode(v any) error {
	return httpio.ReadJSON(&http.Request{Body: io.NopCloser(bytes.NewReader(ch.body))}, v)
}

// basedOn completes the precondition of the request.
func (ch *changeRequest) basedOn(p api.Precondition) *api.Precondition {
	if ch.keyed {
		p.Same = api.SHA256(append([]byte(ch.URL.RequestURI()+"\n"), ch.body...))
	}
	return &p
}

// precondition returns that of a deployment, or nil if it does not depend on the previous version. current is the
// newest version that this gateway knows, and keep means that the deployment is merged with it.
func (ch *changeRequest) precondition(current uint64, keep bool) (*api.Precondition, error) {
	switch {
	case ch.want == nil && !keep:
		return nil, nil
	case ch.want == nil:
		return ch.basedOn(api.Precondition{Version: current}), nil
	// The catalog decides if this gateway may lag, or if the newer version may be from this request's first attempt.
	case current > *ch.want && !ch.keyed, current < *ch.want && keep:
		return nil, api.VersionChanged(ch.PathValue("name"), *ch.want, current)
	}
	return ch.basedOn(api.Precondition{Version: *ch.want}), nil
}
