package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Scope says which part of a cluster a route reads or changes. That decides where the route works, and what its
// response may leave out. The journey in test/layouts holds each route to its scope at each kind of place.
type Scope int

const (
	// OneZone routes concern a call, a node or a zone: the gateway's own, unless the request names another.
	OneZone Scope = iota
	// OnePlace routes use the buckets of the gateway's place. Their lists say that other places have more.
	OnePlace
	// CatalogCopy routes read the scheduler's copy of the catalog. They work everywhere, also offline.
	CatalogCopy
	// AllZones routes ask every zone, and their responses name those that have not replied. A joined site reaches only
	// its own zones, and says so.
	AllZones
	// Coordinators routes need the hub's catalog or audit log, so a joined site rejects them. If one changes something,
	// its response or GET /v1/reach says where that is in effect.
	Coordinators
	// Change routes are Coordinators routes whose change zones pull later. They name the zones that are offline.
	Change
)

// NeedsHub reports whether a joined site rejects the route.
func (s Scope) NeedsHub() bool { return s == Coordinators || s == Change }

// warningsTimeout limits how long a response waits for the list of zones.
const warningsTimeout = 2 * time.Second

// Warner is a result of an Operation that can say what it leaves out.
type Warner interface {
	Warnings(ctx context.Context) []string
}

// PartialList is a result whose JSON is a plain list, and so cannot name what has not replied.
type PartialList[T any] struct {
	Items   []T
	Missing []string
}

// MarshalJSON returns the items.
func (p PartialList[T]) MarshalJSON() ([]byte, error) { return json.Marshal(p.Items) }

// Warnings implements Warner.
func (p PartialList[T]) Warnings(context.Context) []string {
	if len(p.Missing) == 0 {
		return nil
	}
	return []string{"the list is incomplete, since these have not replied: " + ListNames(p.Missing)}
}

// addWarnings says what a successful response leaves out. That can take a query to the hub or to all sites, so only
// callers that ask get it.
func (g *Gateway) addWarnings(w http.ResponseWriter, r *http.Request, c Caller, result any) {
	if !wantsWarnings(r) {
		return
	}
	var warnings []string
	route := g.routes[r.Pattern]
	ofAllTenants := route.Scope == CatalogCopy && route.Audience == ForOperators
	ofCluster := route.Scope == AllZones || ofAllTenants
	switch {
	case route.Scope == Change:
		warnings = g.warnOfOfflineZones(r.Context(), c.Tenant)
	case ofCluster && g.Deps.Place.Confined():
		warnings = []string{fmt.Sprintf("%v is a joined site, and shows only its own zones and tenants. %s",
			g.Deps.Place, places.NoteOwnZones)}
	}
	if warner, ok := result.(Warner); ok {
		warnings = append(warnings, warner.Warnings(r.Context())...)
	}
	for _, text := range warnings {
		w.Header().Add(api.WarningHeader, text)
	}
}

func (g *Gateway) warnOfOfflineZones(ctx context.Context, tenant string) []string {
	ctx, cancel := context.WithTimeout(ctx, warningsTimeout)
	defer cancel()
	offline, err := g.Deps.Admin.OfflineZones(ctx, tenant)
	if err != nil {
		return []string{"the change is stored, but the coordinators have not said which zones are offline"}
	}
	offline = fanout.Only(offline...).Among(g.Limits.Of(tenant).Zones).Names
	if len(offline) == 0 {
		return nil
	}
	return []string{"the change has not reached the zones that are offline, which keep the previous state until they " +
		"reconnect: " + ListNames(offline)}
}

// listObjects serves GET /v1/objects.
func (g *Gateway) listObjects(w http.ResponseWriter, r *http.Request, c Caller) error {
	q := r.URL.Query()
	firstPage := q.Get("after") == ""
	forApply := strings.HasPrefix(q.Get("prefix"), objectstore.ApplyDir) // the command asks the other places itself
	if wantsWarnings(r) && firstPage && !forApply && g.hasOtherPlaces(r.Context()) {
		w.Header().Add(api.WarningHeader, fmt.Sprintf("this lists only the objects of %v. %s",
			g.Deps.Place, places.NoteOwnObjects))
	}
	return g.Objects.list(w, r, c)
}

// orElsewhere adds to a handler's "not found" that another place may have the object or the call.
func (g *Gateway) orElsewhere(h HandlerFunc) HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request, c Caller) error {
		err := h(w, r, c)
		if errors.Is(err, api.ErrNotFound) && wantsWarnings(r) && g.hasOtherPlaces(r.Context()) {
			return fmt.Errorf("%w. This is %v: if another place has it, use a gateway of that place", err, g.Deps.Place)
		}
		return err
	}
}

func wantsWarnings(r *http.Request) bool { return r.Header.Get(api.WantWarningsHeader) == "true" }

// hasOtherPlaces reports whether the cluster has more than this place. In case of doubt, it has.
func (g *Gateway) hasOtherPlaces(ctx context.Context) bool {
	if g.Deps.Place.Kind() != places.Hub {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, warningsTimeout)
	defer cancel()
	others, err := g.Deps.Admin.OtherPlaces(ctx, g.Deps.Place, "")
	return err != nil || len(others) > 0
}

// maxListedNames keeps a warning within the header limits of proxies.
const maxListedNames = 25

// ListNames joins the first names for a warning, and counts the others.
func ListNames(names []string) string {
	if more := len(names) - maxListedNames; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListedNames], ", "), more)
	}
	return strings.Join(names, ", ")
}
