package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/oklog/ulid/v2"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway/internal/s3event"
)

// maxNotificationBytes limits the body of a bucket notification.
const maxNotificationBytes = 1 << 20

// eventOutcomes is the response to a bucket notification, with one entry for each record.
type eventOutcomes struct {
	Records []eventOutcome `json:"records"`
}

type eventOutcome struct {
	State string `json:"state"`
	ID    string `json:"id,omitempty"` // of the call, unless the record was filtered
}

// Values of eventOutcome.State.
const (
	eventQueued    = "queued"
	eventDuplicate = "duplicate"
	eventFiltered  = "filtered"
)

// s3Events serves POST /v1/functions/{name}/s3-events. It responds when each record's call is on disk. After an error
// the store sends all records again, and those that were queued are duplicates then.
func (s *Calls) s3Events(r *http.Request, c Caller) (any, error) {
	if err := s.admission.limits.admitCall(r.Context(), &c.Identity); err != nil {
		return nil, err
	}
	filter, err := s3event.ParseFilter(r.URL.RawQuery)
	if err != nil {
		return nil, err
	}
	name, qualifier, err := SplitName(r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	if err := s.finder.CheckCallable(c.Tenant, name, qualifier); err != nil {
		return nil, err
	}
	body, memory, err := s.admission.readBody(r, c.Tenant, maxNotificationBytes, "send fewer records at once")
	if err != nil {
		return nil, err
	}
	defer memory.Release()
	records, err := s3event.Parse(body)
	if err != nil {
		return nil, err
	}
	out := eventOutcomes{Records: []eventOutcome{}}
	for i := range records {
		o := eventOutcome{State: eventFiltered}
		if filter.Matches(&records[i]) {
			if o, err = s.queueEvent(r, c, &records[i], i); err != nil {
				// Not wrapped: earlier records have started, so it must not be notStarted.
				return nil, api.CodeOf(err).Err(fmt.Sprintf("%v (record %d of %d)", err, i+1, len(records)))
			}
		}
		if i > 0 && o.State == eventQueued { // a rejection halfway would make the store send all records again
			s.admission.limits.chargeCall(c.Tenant)
		}
		s.metrics.s3Events.WithLabelValues(o.State).Inc()
		out.Records = append(out.Records, o)
	}
	return out, nil
}

// queueEvent queues the call for the i-th record of a request, unless the zone knows it. The call's ID follows from the
// event, so all gateways choose the same one, and the queue accepts it once even if two of them try at the same time.
func (s *Calls) queueEvent(r *http.Request, c Caller, record *s3event.Record, i int) (eventOutcome, error) {
	r = s.startSpan(r.Clone(r.Context()), c.Began)
	inv, err := ParseInvocation(r.Header, c, r.PathValue("name"))
	if err != nil {
		return eventOutcome{}, err
	}
	event := record.Digest
	if event == "" {
		event = fmt.Sprint(c.RequestID, "/", i)
	}
	sum := api.SHA256(fmt.Appendf(nil, "%s:%s %s", inv.FunctionID(), inv.Qualifier, event))
	inv.ID = ("s3-" + sum)[:ulid.EncodedSize]           // as long as other IDs, for tables
	inv.Async, inv.IdemKey, inv.Event = true, "", false // a key of the request would be the same for all records
	if known, err := s.isKnown(r.Context(), inv); known || err != nil {
		return eventOutcome{eventDuplicate, inv.ID}, err
	}
	if err := s.Attach(r, inv, record.Payload); err != nil {
		return eventOutcome{}, err
	}
	return eventOutcome{eventQueued, inv.ID}, s.queue(r.Context(), inv)
}

// isKnown reports whether an asynchronous call is pending, or has a result.
func (s *Calls) isKnown(ctx context.Context, inv *api.Invocation) (bool, error) {
	_, _, err := s.invoker.Result(ctx, inv.Tenant, inv.ID)
	if errors.Is(err, api.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}
