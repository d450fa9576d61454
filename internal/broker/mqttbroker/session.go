package mqttbroker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/eclipse/paho.golang/packets"
)

// session makes the broker's subscriptions equal to the source's topics, on one connection. MQTT cannot list them, so
// the spool remembers which filters the broker has accepted.
type session struct {
	*consumer
	conn *conn

	// pending has the filters of the requests without a reply, by packet identifier.
	pending map[uint16][]string
	have    []string  // as the replies so far leave them
	problem error     // of these replies
	sent    time.Time // the requests
}

// start subscribes also if the broker has the session, because it may have restored an older state.
func (s *session) start() error {
	known := s.Filters()
	advice := "enable its persistence"
	if s.conn.expiry < sessionExpiry {
		s.sub.Log.Warn("the MQTT broker shortens the session: a longer outage loses messages", "expiry", s.conn.expiry)
		advice = fmt.Sprintf("raise its session expiry of %v, and %s", s.conn.expiry, advice)
	}
	if !s.conn.resumed && len(known) > 0 {
		s.sub.ReportLoss("the MQTT broker has lost the source's session, and with it any messages that were not "+
			"spooled yet: %s", advice)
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
	s.have, s.problem, s.sent = slices.Clone(known), nil, time.Now()
	s.pending = map[uint16][]string{}
	var requests []packets.Packet
	retained := func(f string) bool { return s.sub.Earliest && !slices.Contains(known, f) }
	for part := range slices.Chunk(s.sub.Topics, maxFilters) {
		requests = append(requests, subscribePacket(s.newID(part), part, retained))
	}
	removed := slices.DeleteFunc(slices.Clone(known), func(f string) bool { return slices.Contains(s.sub.Topics, f) })
	for part := range slices.Chunk(removed, maxFilters) {
		requests = append(requests,
			&packets.Unsubscribe{PacketID: s.newID(part), Topics: part, Properties: &packets.Properties{}})
	}
	return s.conn.send(requests...)
}

func (s *session) newID(filters []string) uint16 {
	id := uint16(len(s.pending) + 1)
	s.pending[id] = filters
	return id
}

// replied completes a request, and returns its filters.
func (s *session) replied(id uint16) []string {
	filters := s.pending[id]
	delete(s.pending, id)
	return filters
}

// handle takes a control packet. After a rejection the connection stays, for the other filters.
func (s *session) handle(ctx context.Context, p packets.Packet) error {
	if len(s.pending) == 0 {
		if s.problem != nil && time.Since(s.sent) > rejectedBackoff { // at the reply to a ping
			return s.request()
		}
		return nil
	}
	switch p := p.(type) {
	case *packets.Suback:
		accepted, err := subscribed(s.replied(p.PacketID), p)
		s.have, s.problem = append(s.have, accepted...), cmp.Or(s.problem, err)
	case *packets.Unsuback:
		for i, f := range s.replied(p.PacketID) {
			if i < len(p.Reasons) && p.Reasons[i] < firstErrorCode {
				s.have = slices.DeleteFunc(s.have, func(other string) bool { return other == f })
			} else {
				s.sub.Log.Warn("the MQTT broker keeps the subscription of a removed topic filter", "filter", f)
			}
		}
	default:
		return nil
	}
	if len(s.pending) > 0 {
		return nil
	}
	slices.Sort(s.have)
	if s.have = slices.Compact(s.have); !slices.Equal(s.have, s.Filters()) {
		s.problem = cmp.Or(s.problem, s.SetFilters(ctx, s.have))
	}
	s.setStatus(s.problem)
	return nil
}
