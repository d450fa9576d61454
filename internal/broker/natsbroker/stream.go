package natsbroker

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/broker"
)

const (
	// expiry is how long the server keeps a consumer that nobody uses, unless the stream has a lower limit.
	expiry = 30 * 24 * time.Hour
	// ackWait is long, because redeliveries are only discarded. It delays the expiry of a consumer with pending messages.
	ackWait = 24 * time.Hour
	// separator follows the client ID in a consumer's name. No client ID contains it.
	separator = "@"
)

// stream is the stream of a subscription's topics.
type stream struct {
	jetstream.Stream
	info *jetstream.StreamInfo
	sub  *broker.Subscription
	// own and others name the consumers. The subscription has several only after an Open that did not complete.
	own, others []string
}

// streamsOf names the streams that can have messages of a topic.
func streamsOf(ctx context.Context, c *conn, topic string) (names []string, err error) {
	list := c.js.StreamNames(ctx, jetstream.WithStreamListSubject(topic))
	for name := range list.Name() {
		names = append(names, name)
	}
	return names, list.Err()
}

func readStream(ctx context.Context, c *conn, s *broker.Subscription, name string) (*stream, error) {
	found, err := c.js.Stream(ctx, name)
	if err != nil {
		return nil, err
	}
	st := &stream{Stream: found, info: found.CachedInfo(), sub: s}
	list := found.ConsumerNames(ctx)
	for name := range list.Name() {
		if strings.HasPrefix(name, s.ClientID+separator) {
			st.own = append(st.own, name)
		} else {
			st.others = append(st.others, name)
		}
	}
	return st, list.Err()
}

func (st *stream) isWorkQueue() bool { return st.info.Config.Retention == jetstream.WorkQueuePolicy }

// config describes a consumer with a new name. It starts at the sequence start, except in a work queue.
func (st *stream) config(start uint64) jetstream.ConsumerConfig {
	cfg := jetstream.ConsumerConfig{
		Durable:     st.sub.ClientID + separator + rand.Text()[:8],
		Description: "Rubato source " + st.sub.Source + " of tenant " + st.sub.Tenant,
		// With AckAll, a pending message that the stream's limits remove would acknowledge all earlier ones.
		AckPolicy: jetstream.AckExplicitPolicy,
		AckWait:   ackWait,
		// The caller limits what is uncommitted. One slow message must not stop those behind it.
		MaxAckPending:     -1,
		InactiveThreshold: min(expiry, cmp.Or(st.info.Config.ConsumerLimits.InactiveThreshold, expiry)),
	}
	if topics := st.sub.Topics; len(topics) == 1 {
		cfg.FilterSubject = topics[0] // NATS 2.10 reads a backlog much more slowly for a list
	} else {
		cfg.FilterSubjects = topics
	}
	if !st.isWorkQueue() {
		cfg.DeliverPolicy, cfg.OptStartSeq = jetstream.DeliverByStartSequencePolicy, start
	}
	return cfg
}

// takeOver replaces the subscription's consumers by a new one. Wherever it is interrupted, the position survives.
func (st *stream) takeOver(ctx context.Context) (jetstream.Consumer, error) {
	st.reportLoss()
	if st.isWorkQueue() {
		if err := st.deleteConsumers(ctx, st.own); err != nil {
			return nil, err
		}
		return st.CreateConsumer(ctx, st.config(0))
	}
	start, newest, err := st.position(ctx)
	if err != nil {
		return nil, err
	}
	// Leftovers go first, so that interrupted attempts do not add up to the stream's limit of consumers.
	leftovers := slices.DeleteFunc(slices.Clone(st.own), func(name string) bool { return name == newest })
	if err := st.deleteConsumers(ctx, leftovers); err != nil {
		return nil, err
	}
	cfg := st.config(start)
	if newest != "" && !st.sub.Earliest {
		previous, err := st.configOf(ctx, newest)
		if err != nil {
			return nil, err
		}
		cfg.Metadata = nextStarts(previous, st.sub.Topics, start, st.info.State.LastSeq+1)
	}
	created, err := st.CreateConsumer(ctx, cfg)
	if err != nil || newest == "" {
		return created, err
	}
	return created, st.deleteConsumers(ctx, []string{newest})
}

// reportLoss reports a position that has disappeared. A work queue needs none.
func (st *stream) reportLoss() {
	switch name := st.info.Config.Name; {
	case len(st.own) > 0 || st.sub.Subscribed.IsZero():
	case st.isRecreated():
		st.sub.ReportLoss("stream %q was deleted and created again", name)
	case !st.isWorkQueue():
		st.sub.ReportLoss("the source's consumer in stream %q was deleted, and with it the position", name)
	}
}

// isRecreated reports whether the stream is newer than the subscription, which therefore wants all of its messages.
func (st *stream) isRecreated() bool {
	return !st.sub.Subscribed.IsZero() && st.info.Created.After(st.sub.Subscribed)
}

// position returns the first sequence that is not committed, and the newest own consumer, or "".
func (st *stream) position(ctx context.Context) (start uint64, newest string, err error) {
	end := st.info.State.LastSeq + 1
	switch {
	case len(st.own) > 0:
	case st.sub.Earliest || st.isRecreated():
		return max(st.info.State.FirstSeq, 1), "", nil
	default:
		return end, "", nil
	}
	start = 1
	var created time.Time
	for _, name := range st.own {
		// If it is gone, a concurrent Open has moved the position to a consumer that the list lacks. That is an error.
		c, err := st.Consumer(ctx, name)
		if err != nil {
			return 0, "", err
		}
		info := c.CachedInfo()
		start = max(start, info.Config.OptStartSeq, info.AckFloor.Stream+1)
		if newest == "" || info.Created.After(created) {
			newest, created = name, info.Created
		}
	}
	// A stream that has lost its last messages in a crash uses their sequences again.
	return min(start, end), newest, nil
}

func (st *stream) deleteConsumers(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := st.DeleteConsumer(ctx, name); err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
			return err
		}
	}
	return nil
}
