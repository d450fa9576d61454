package lambda

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

// maxBody limits documents. The largest have a zip of maxZip in Base64.
const (
	maxBody = 70 << 20
	maxZip  = 50 << 20
)

var errTooLarge = fmt.Errorf("%w: body of more than %d bytes: want a zip of at most %d MB, or a payload of at most "+
	"%d bytes", api.ErrTooLarge, maxBody, maxZip>>20, api.MaxPayloadBytes)

// latest is the qualifier of the newest version.
const latest = "$LATEST"

// request is an admitted request with its whole body.
type request struct {
	*http.Request
	gateway.Caller
	body []byte
}

// operation returns the body of its response, as a value for JSON.
type operation func(r *request) (any, error)

// serve makes the handler of an operation whose success has this status.
func serve(g *gateway.Gateway, status int, op operation) gateway.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request, c gateway.Caller) error {
		in := g.Admission.Meter(c.Tenant, http.MaxBytesReader(nil, r.Body, maxBody))
		defer in.Release()
		body, err := io.ReadAll(in) // to the end, where its SHA-256 is checked
		if httpio.IsTooLarge(err) {
			return errTooLarge
		}
		if err != nil {
			return err
		}
		// After a concurrent change, the operation reads the function again. So it sees a stale RevisionId, too.
		v, err := manage.Merge(r.Context(), func() (any, error) { return op(&request{r, c, body}) })
		if err != nil {
			return err
		}
		return g.Pacer.JSON(w, status, v)
	}
}

// decode reads the body. It ignores fields that it does not know: newer clients send more.
func (r *request) decode(to any) error {
	if len(r.body) == 0 {
		return nil
	}
	if err := json.Unmarshal(r.body, to); err != nil {
		return awsError{http.StatusBadRequest, "InvalidRequestContentException",
			fmt.Errorf("%w: body: %w", api.ErrInvalid, err)}
	}
	return nil
}

// functionName reads a function's name from a path: "name", "name:qualifier", or an ARN with or without its first
// fields. It ignores region and account, so that clients can keep the ARNs that they have. Without a qualifier, and for
// latest, qualifier is empty.
func functionName(r *http.Request) (name, qualifier string, err error) {
	name, qualifier, _, err = target(r)
	if qualifier == latest {
		qualifier = ""
	}
	return name, qualifier, err
}

// target is functionName for requests to which latest means something else than no qualifier. qualified reports
// whether the request has a qualifier, even an empty one.
func target(r *http.Request) (name, qualifier string, qualified bool, err error) {
	given := r.PathValue("name")
	name = given
	if i := strings.LastIndex(name, ":function:"); i >= 0 {
		name = name[i+len(":function:"):]
	}
	name, qualifier, qualified = strings.Cut(name, ":")
	if err := api.CheckFunction(name); err != nil {
		return "", "", false, err
	}
	query := r.URL.Query()
	if q := query.Get("Qualifier"); q != "" {
		if qualifier != "" && q != qualifier {
			return "", "", false, fmt.Errorf("%w: function %.200q and Qualifier %.80q: want the same qualifier, or one of "+
				"them", api.ErrInvalid, given, q)
		}
		qualifier = q
	}
	return name, qualifier, qualified || query.Has("Qualifier"), nil
}

// Items of a page: by default, and at most.
const (
	defaultPage = 50
	maxPage     = 10_000
)

// item is an entry of a list. Lists are in order of their markers.
type item struct {
	marker   string
	document func() any
}

// page returns a document with the items after the query's Marker in this field, and the Marker of the next page.
func (r *request) page(field string, items []item) (_ any, err error) {
	q, limit := r.URL.Query(), defaultPage
	if v := q.Get("MaxItems"); v != "" {
		if limit, err = strconv.Atoi(v); err != nil || limit < 1 || limit > maxPage {
			return nil, fmt.Errorf("%w: MaxItems %.40q: want 1-%d", api.ErrInvalid, v, maxPage)
		}
	}
	for after := q.Get("Marker"); after != "" && len(items) > 0 && items[0].marker <= after; {
		items = items[1:]
	}
	documents := []any{}
	for _, i := range items[:min(limit, len(items))] {
		documents = append(documents, i.document())
	}
	out := map[string]any{field: documents}
	if len(items) > limit {
		out["NextMarker"] = items[limit-1].marker
	}
	return out, nil
}
