package asyncq

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api/wire"
)

// inherit makes tickets for the calls that earlier leaders have parked in the lane of it. Otherwise they would only
// return when their delays are over.
func (b *Backlog) inherit(ctx context.Context, it *Item) error {
	info, reply := it.consumer, it.msg.Reply()
	for seq := info.AckFloor.Stream + 1; seq <= info.Delivered.Stream; seq++ {
		msg, err := b.q.stream.GetMsg(ctx, seq, jetstream.WithGetMsgSubject(info.Config.FilterSubject))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("asyncq inherit: %w", err)
		}
		var m wire.Invoke
		seq = msg.Sequence
		if seq > info.Delivered.Stream || wire.Decode(msg.Data, &m) != nil || b.limitOf(m.Call.FunctionID()) == nil {
			continue
		}
		b.mu.Lock()
		if b.tickets[m.Call.ID] == nil && b.active[m.Call.ID] == 0 {
			l := b.lineLocked(m.Call.FunctionID())
			b.ticketLocked(l, m.Call.ID).reply = ackSubjectFor(reply, seq)
			b.refillLocked(l)
		}
		b.mu.Unlock()
	}
	return nil
}

// ackSubjectFor returns an acknowledgement subject with another stream sequence. JetStream has two formats:
//
//	$JS.ACK.STREAM.CONSUMER.DELIVERIES.SEQUENCE.CONSUMER_SEQUENCE.TIME.PENDING
//	$JS.ACK.DOMAIN.ACCOUNT.STREAM.CONSUMER.DELIVERIES.SEQUENCE. ...
func ackSubjectFor(reply string, seq uint64) string {
	const shortTokens, inShort, inLong = 9, 5, 7
	tokens, at := strings.Split(reply, "."), inShort
	if len(tokens) > shortTokens {
		at = inLong
	}
	if at < len(tokens) {
		tokens[at] = strconv.FormatUint(seq, 10)
	}
	return strings.Join(tokens, ".")
}
