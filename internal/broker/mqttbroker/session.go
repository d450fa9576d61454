package mqttbroker

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/eclipse/paho.golang/packets"
)

// session makes the broker's subscriptions equal to the source's topics, on one connection. MQTT cannot list them, so
// the spool remembers which filters the broker has accepted.
type session struct {
	*consumer
	conn *conn

	removed []string  // the filters of the UNSUBSCRIBE
	have    []string  // as the replies so far leave them
	replies int       // how many are missing
	problem error     // of these replies
	sent    time.Time // the requests
}

// start subscribes also if the broker has the session, because it may have restored an older state.
func (s *session) start() error {
	known := s.Filters()
	if !s.conn.resumed && len(known) > 0 {
		s.sub.Log.Warn("the MQTT broker has lost the source's session, and with it any messages that were not spooled " +
			"yet: enable its persistence")
	}
	if s.conn.resumed && slices.Equal(known, slices.Sorted(slices.Values(s.sub.Topics))) {
		s.setStatus(nil) // the reply may wait behind more messages than the spool can take
	} else {
		s.mu.Lock()
		s.status = errConnecting
		s.mu.Unlock()
	}
	return s.request()
}

// request subscribes before it unsubscribes, so that a topic that old and new filters match has no gap.
func (s *session) request() error {
	known := s.Filters()
	requests := []packets.Packet{
		subscribePacket(s.sub.Topics, func(f string) bool { return s.sub.Earliest && !slices.Contains(known, f) }),
	}
	s.removed = slices.DeleteFunc(slices.Clone(known), func(f string) bool { return slices.Contains(s.sub.Topics, f) })
	if len(s.removed) > 0 {
		requests = append(requests,
			&packets.Unsubscribe{PacketID: unsubscribeID, Topics: s.removed, Properties: &packets.Properties{}})
	}
	s.have, s.replies, s.problem, s.sent = slices.Clone(known), len(requests), nil, time.Now()
	return s.conn.send(requests...)
}

// handle takes a control packet. After a rejection the connection stays, for the other filters.
func (s *session) handle(ctx context.Context, p packets.Packet) error {
	if s.replies == 0 {
		if s.problem != nil && time.Since(s.sent) > rejectedBackoff { // at the reply to a ping
			return s.request()
		}
		return nil
	}
	switch p := p.(type) {
	case *packets.Suback:
		accepted, err := subscribed(s.sub.Topics, p)
		s.have, s.problem = append(s.have, accepted...), err
	case *packets.Unsuback:
		for i, f := range s.removed {
			if i < len(p.Reasons) && p.Reasons[i] < firstErrorCode {
				s.have = slices.DeleteFunc(s.have, func(other string) bool { return other == f })
			} else {
				s.sub.Log.Warn("the MQTT broker keeps the subscription of a removed topic filter", "filter", f)
			}
		}
	default:
		return nil
	}
	if s.replies--; s.replies > 0 {
		return nil
	}
	slices.Sort(s.have)
	if s.have = slices.Compact(s.have); !slices.Equal(s.have, s.Filters()) {
		s.problem = cmp.Or(s.problem, s.SetFilters(ctx, s.have))
	}
	s.setStatus(s.problem)
	return nil
}
