package manage

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// Default and maximum number of log entries in a response.
const (
	DefaultLogs = 20
	maxLogs     = 1000
)

// maxLogFunctions limits the functions that a request names. One with more is rejected.
const maxLogFunctions = 256

// searchLogs serves GET /v1/logs.
func (a *adminRoutes) searchLogs(r *http.Request, c gateway.Caller) (any, error) {
	f, err := logFilterOf(r, c)
	if err != nil {
		return nil, err
	}
	if app := r.URL.Query().Get("app"); app != "" {
		if len(f.Functions) > 0 {
			return nil, fmt.Errorf("%w: app and function: want one of them", api.ErrInvalid)
		}
		if f.Functions, err = a.functionsOfApp(c.Tenant, app); err != nil {
			return nil, err
		}
	}
	return a.zones.admin.Logs(r.Context(), r.URL.Query().Get("zone"), f)
}

func logFilterOf(r *http.Request, c gateway.Caller) (f wire.LogFilter, err error) {
	q := r.URL.Query()
	f = wire.LogFilter{Tenant: c.Tenant, Functions: q["function"], Call: q.Get("call"), Running: true}
	if len(f.Functions) > maxLogFunctions {
		return f, fmt.Errorf("%w: %d functions: want at most %d", api.ErrInvalid, len(f.Functions), maxLogFunctions)
	}
	slices.Sort(f.Functions)
	f.Functions = slices.Compact(f.Functions)
	for _, name := range f.Functions {
		if err := api.CheckFunction(name); err != nil {
			return f, err
		}
	}
	var errs [5]error
	if q.Has("call") {
		errs[0] = gateway.CheckID(f.Call)
	}
	f.SinceMs, errs[1] = millisParam(r, "since_ms")
	f.UntilMs, errs[2] = millisParam(r, "until_ms")
	f.ChangedMs, errs[3] = millisParam(r, "changed_ms")
	f.Last, errs[4] = httpio.CountParam(r, "last", DefaultLogs, maxLogs)
	return f, cmp.Or(errs[:]...)
}

// millisParam reads a query parameter in milliseconds. Without the parameter it returns 0.
func millisParam(r *http.Request, name string) (int64, error) {
	text := r.URL.Query().Get(name)
	n, err := strconv.ParseInt(cmp.Or(text, "0"), 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/1_000_000 {
		return 0, fmt.Errorf("%w: %s=%.40q: want a number of milliseconds", api.ErrInvalid, name, text)
	}
	return n, nil
}

func (a *adminRoutes) functionsOfApp(tenant, app string) (names []string, err error) {
	if err := a.finder.Ready(); err != nil {
		return nil, err
	}
	for _, f := range a.finder.Functions(tenant) {
		if f.App == app {
			names = append(names, f.Name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("%w: tenant %s has no functions of an application %.80q", api.ErrNotFound, tenant, app)
	}
	return names, nil
}

// logs serves GET /v1/functions/{name}/logs?last=N, and ?id=ID&node=NODE for one call. It has only completed calls.
func (a *adminRoutes) logs(r *http.Request, c gateway.Caller) (any, error) {
	name := r.PathValue("name")
	if q := r.URL.Query(); q.Has("id") {
		if err := cmp.Or(gateway.CheckID(q.Get("id")), api.CheckName("node", q.Get("node"))); err != nil {
			return nil, err
		}
		return a.zones.admin.CallLog(r.Context(), a.zoneOf(r),
			admin.CallRef{Function: c.Tenant + "/" + name, ID: q.Get("id"), Node: q.Get("node")})
	}
	last, err := httpio.CountParam(r, "last", DefaultLogs, maxLogs)
	if err != nil {
		return nil, err
	}
	page, err := a.zones.admin.Logs(r.Context(), "",
		wire.LogFilter{Tenant: c.Tenant, Functions: []string{name}, Last: last})
	if err == nil && slices.Contains(page.Missing, a.zones.own) { // the body cannot name what is missing
		err = fmt.Errorf("%w: the leader of zone %s does not respond", api.ErrUnavailable, a.zones.own)
	}
	return gateway.PartialList[wire.LogLine]{Items: page.Lines, Missing: page.Missing}, err
}
