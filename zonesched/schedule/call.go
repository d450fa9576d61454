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

// IsCall reports whether a schedule has made the call. Callers can forge that, so it is only a hint.
func IsCall(inv *api.Invocation) bool {
	return inv.Async && strings.HasPrefix(inv.Context, `{"custom":{"rubato_schedule":`)
}

// call returns the call of a tick.
func (d *Definition) call(tick time.Time) *api.Invocation {
	inv := &api.Invocation{ID: CallID(d.Tenant, d.Name, tick.UnixMilli()), Tenant: d.Tenant, Async: true}
	inv.Function, inv.Qualifier, _ = strings.Cut(d.Function, ":")
	at := tick.UTC().Format(time.RFC3339)
	inv.Payload = []byte(strings.ReplaceAll(d.Payload, timePlaceholder, at))
	if d.Path != "" {
		inv.Payload, inv.FromURL = d.request(inv, tick), true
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

// request returns the HTTP event (payload format 2.0 of AWS) that an asynchronous request to the function's URL would
// be. Nodes send it to a web server as a request. Its body is the payload of inv.
func (d *Definition) request(inv *api.Invocation, tick time.Time) []byte {
	const agent = "rubato-schedule"
	path, query, _ := strings.Cut(d.Path, "?")
	headers := map[string]string{
		"host": "localhost", "user-agent": agent, "x-call-id": inv.ID,
		"x-schedule-name": d.Name, "x-scheduled-time": tick.UTC().Format(time.RFC3339),
	}
	if json.Valid(inv.Payload) {
		headers["content-type"] = "application/json"
	} else if len(inv.Payload) > 0 {
		headers["content-type"] = "text/plain; charset=utf-8"
	}
	event := map[string]any{
		"version": "2.0", "routeKey": "$default", "rawPath": path, "rawQueryString": query, "headers": headers,
		"body": string(inv.Payload), "isBase64Encoded": false,
		"requestContext": map[string]any{
			"accountId": "anonymous", "apiId": inv.Function, "domainName": "localhost", "requestId": inv.ID,
			"routeKey": "$default", "stage": "$default", "timeEpoch": tick.UnixMilli(),
			"time": tick.UTC().Format("02/Jan/2006:15:04:05 -0700"),
			"http": map[string]string{
				"method": cmp.Or(d.Method, "POST"), "path": path, "protocol": "HTTP/1.1", "sourceIp": "127.0.0.1",
				"userAgent": agent,
			},
		},
	}
	if query != "" {
		event["queryStringParameters"] = httptext.Query(query)
	}
	b, _ := json.Marshal(event) // has only strings, numbers and booleans
	return b
}
