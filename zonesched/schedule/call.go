package schedule

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/httpevent"
	"github.com/rubato-faas/rubato/internal/base/httptext"
)

// timePlaceholder is replaced in a payload, as in Amazon EventBridge Scheduler.
const timePlaceholder = "<aws.scheduler.scheduled-time>"

// CallID returns the ID of a tick's call: a ULID with the tick's time. All leaders derive the same one, so the queue
// runs the call once. Changing it would double ticks during an upgrade.
func CallID(tenant, name string, tickMs int64) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "schedule %s/%s %d", tenant, name, tickMs))
	var id ulid.ULID
	copy(id[:], sum[:])
	_ = id.SetTime(uint64(tickMs)) // fails after the year 10889
	return strings.ToLower(id.String())
}

// callID gives a repeated tick another ID, since the queue would take it for a retry. Each zone of a pattern has its
// own IDs, too.
func (d *Definition) callID(tickMs int64) string {
	name := d.Name
	if api.IsZonePattern(d.Zone) {
		name += "@" + d.Here
	}
	if d.rewinds > 0 {
		name += fmt.Sprint("#", d.rewinds)
	}
	return CallID(d.Tenant, name, tickMs)
}

// CallID returns the ID of the call of one of the action's ticks.
func (a *Action) CallID(tickMs int64) string { return a.definition.callID(tickMs) }

// IsCall reports whether a schedule has made the call. Callers can forge that, so it is only a hint.
func IsCall(inv *api.Invocation) bool {
	return inv.Async && strings.HasPrefix(inv.Context, `{"custom":{"rubato_schedule":`)
}

// call returns the call of a tick.
func (d *Definition) call(tick time.Time) *api.Invocation {
	inv := &api.Invocation{ID: d.callID(tick.UnixMilli()), Tenant: d.Tenant, Async: true, Local: api.IsZonePattern(d.Zone)}
	inv.Function, inv.Qualifier, _ = strings.Cut(d.Function, ":")
	at := tick.UTC().Format(time.RFC3339)
	inv.Payload = []byte(d.payload(tick))
	if d.Path != "" {
		inv.Payload, inv.FromURL = d.request(inv, tick, &api.Extras{}, &httpevent.Route{}), true
	} else if d.Payload == "" {
		inv.Payload, _ = json.Marshal(map[string]any{ // has only strings
			"version": "0", "id": inv.ID, "detail-type": "Scheduled Event", "source": "aws.events", "time": at,
			"account": "000000000000", "region": "us-east-1", "detail": struct{}{},
			"resources": []string{"arn:aws:events:us-east-1:000000000000:rule/" + d.Name},
		})
	}
	doc, _ := json.Marshal(map[string]any{ // has only strings
		"custom": map[string]string{"rubato_schedule": d.Name, "rubato_scheduled_time": at},
	})
	inv.PayBytes, inv.Context = int64(len(inv.Payload)), string(doc)
	return inv
}

func (d *Definition) payload(tick time.Time) string {
	return strings.ReplaceAll(d.Payload, timePlaceholder, tick.UTC().Format(time.RFC3339))
}

// Route returns the route of f that the schedule's requests match, or the error of httpevent.Match.
func Route(s *api.Schedule, f *api.Function) (httpevent.Route, error) {
	if s.Path == "" { // its calls are not requests
		return httpevent.Route{}, nil
	}
	path, _, _ := strings.Cut(s.Path, "?")
	return httpevent.Match(f.Routes, cmp.Or(s.Method, "POST"), path)
}

// CallFor returns the Call of an ActFire for the version that will run it: a request gets that version's event format
// and route. The error is that of Route.
func (a *Action) CallFor(f *api.Function) (*api.Invocation, error) {
	route, err := Route(&a.definition.Schedule, f)
	if err != nil || !a.Call.FromURL {
		return a.Call, err
	}
	inv := *a.Call
	inv.Payload = a.definition.request(&inv, time.UnixMilli(a.Ticks[0]), &f.Extras, &route)
	inv.PayBytes = int64(len(inv.Payload))
	return &inv, nil
}

// request returns the HTTP event that an asynchronous request to the function's URL would be. Nodes send one of payload
// format 2.0 to a web server as a request.
func (d *Definition) request(inv *api.Invocation, tick time.Time, f *api.Extras, route *httpevent.Route) []byte {
	r := httpevent.Request{
		ID: inv.ID, Function: inv.Function, Method: cmp.Or(d.Method, "POST"), Protocol: "HTTP/1.1", SourceIP: "127.0.0.1",
		Time: tick, Route: *route, Spellings: f.EventHeaders, Header: map[string][]string{
			"Host": {"localhost"}, "User-Agent": {"rubato-schedule"}, "X-Call-Id": {inv.ID},
			"X-Schedule-Name": {d.Name}, "X-Scheduled-Time": {tick.UTC().Format(time.RFC3339)},
		},
	}
	r.Path, r.Query, _ = strings.Cut(d.Path, "?")
	body := d.payload(tick)
	if json.Valid([]byte(body)) {
		r.Body, r.Header["Content-Type"] = body, []string{"application/json"}
	} else if body != "" {
		r.Body, r.Header["Content-Type"] = body, []string{"text/plain; charset=utf-8"}
	}
	var event any
	if f.EventFormat == api.EventFormat1 {
		event = r.REST()
	} else {
		event = httpEvent(&r, body)
	}
	b, _ := json.Marshal(event) // has only strings, numbers and booleans
	return b
}

// httpEvent returns a schedule's request in payload format 2.0.
func httpEvent(r *httpevent.Request, body string) map[string]any {
	headers := map[string]string{}
	for name, values := range r.Header {
		headers[strings.ToLower(name)] = values[0]
	}
	event := map[string]any{
		"version": api.EventFormat2, "routeKey": r.Route.Key(), "rawPath": r.Path, "rawQueryString": r.Query,
		"headers": headers, "body": body, "isBase64Encoded": false,
		"requestContext": map[string]any{
			"accountId": "anonymous", "apiId": r.Function, "domainName": headers["host"], "requestId": r.ID,
			"routeKey": r.Route.Key(), "stage": httpevent.Default, "timeEpoch": r.Time.UnixMilli(),
			"time": r.Time.UTC().Format(httpevent.TimeLayout),
			"http": map[string]string{
				"method": r.Method, "path": r.Path, "protocol": r.Protocol, "sourceIp": r.SourceIP,
				"userAgent": headers["user-agent"],
			},
		},
	}
	if r.Query != "" {
		event["queryStringParameters"] = httptext.Query(r.Query)
	}
	if r.Route.Parameters != nil {
		event["pathParameters"] = r.Route.Decoded()
	}
	return event
}
