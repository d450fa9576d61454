package schedule

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/rubato-faas/rubato/api"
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

// call returns the call of a tick.
func (d *Definition) call(tick time.Time) *api.Invocation {
	inv := &api.Invocation{ID: CallID(d.Tenant, d.Name, tick.UnixMilli()), Tenant: d.Tenant, Async: true}
	inv.Function, inv.Qualifier, _ = strings.Cut(d.Function, ":")
	at := tick.UTC().Format(time.RFC3339)
	inv.Payload = []byte(strings.ReplaceAll(d.Payload, timePlaceholder, at))
	if d.Payload == "" {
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
