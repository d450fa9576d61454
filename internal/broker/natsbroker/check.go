package natsbroker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/broker"
)

// minExpiry is the lowest limit on inactive consumers that a stream may have. A longer outage loses the position.
const minExpiry = 24 * time.Hour

// inspect finds a subscription's stream, and verifies that it can be consumed. It changes nothing.
func inspect(ctx context.Context, c *conn, s *broker.Subscription) (*stream, error) {
	for i, topic := range s.Topics { // servers differ in which overlaps they accept
		if j := slices.IndexFunc(s.Topics[:i], func(other string) bool { return overlap(other, topic) }); j >= 0 {
			return nil, invalid("topics %q and %q overlap: a NATS subject may match only one", s.Topics[j], topic)
		}
	}
	name, err := streamName(ctx, c, s.Topics)
	if err != nil {
		return nil, err
	}
	st, err := readStream(ctx, c, s, name)
	if err != nil {
		return nil, err
	}
	if err := st.checkLimits(); err != nil {
		return nil, err
	}
	if err := st.checkPermissions(ctx, c.nc); err != nil {
		return nil, err
	}
	if st.isWorkQueue() {
		err = st.checkExclusive(ctx)
	}
	return st, err
}

// streamName returns the one stream that has all topics.
func streamName(ctx context.Context, c *conn, topics []string) (name string, err error) {
	for _, topic := range topics {
		names, err := streamsOf(ctx, c, topic)
		if err != nil {
			return "", err
		}
		if len(names) == 0 {
			return "", invalid("no JetStream stream has the subject %q: "+
				"create one with `nats stream add NAME --subjects SUBJECT`", topic)
		}
		for _, other := range names {
			if name = cmp.Or(name, other); other != name {
				return "", invalid("the topics match the streams %q and %q: add a source for each stream", name, other)
			}
		}
	}
	return name, nil
}

func (st *stream) checkLimits() error {
	cfg := &st.info.Config
	if limit := cfg.ConsumerLimits.InactiveThreshold; limit > 0 && limit < minExpiry {
		return invalid("stream %q deletes consumers that are inactive for %v, and with them the source's position: "+
			"raise its consumer limit inactive_threshold to %v or more", cfg.Name, limit, minExpiry)
	}
	need := len(st.others) + 2 // see takeOver
	if st.isWorkQueue() {
		need--
	}
	if cfg.MaxConsumers > 0 && cfg.MaxConsumers < need {
		return invalid("stream %q has max_consumers %d: raise it to %d or more", cfg.Name, cfg.MaxConsumers, need)
	}
	return nil
}

// checkPermissions sends every kind of request to a consumer that does not exist.
func (st *stream) checkPermissions(ctx context.Context, nc *nats.Conn) error {
	cfg := st.config(1)
	name := st.info.Config.Name + "." + cfg.Durable
	for _, subject := range []string{pullPrefix + name, "$JS.ACK." + name + ".1.1.1.1.0"} {
		if err := nc.Publish(subject, nil); err != nil {
			return err
		}
	}
	if _, err := st.Consumer(ctx, cfg.Durable); !errors.Is(err, jetstream.ErrConsumerNotFound) && err != nil {
		return err
	}
	// An update has the subject of a creation, and the server validates its configuration.
	if _, err := st.UpdateConsumer(ctx, cfg); !errors.Is(err, jetstream.ErrConsumerDoesNotExist) && err != nil {
		return err
	}
	if err := st.deleteConsumers(ctx, []string{cfg.Durable}); err != nil {
		return err
	}
	return nc.LastError() // a denial arrives before the reply to any later request
}

// checkExclusive verifies that no other consumer of a work queue has one of the topics.
func (st *stream) checkExclusive(ctx context.Context) error {
	for _, name := range st.others {
		cfg, err := st.configOf(ctx, name)
		if errors.Is(err, jetstream.ErrConsumerNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		for _, topic := range st.sub.Topics {
			if slices.ContainsFunc(filtersOf(cfg), func(f string) bool { return overlap(f, topic) }) {
				return invalid("stream %q is a work queue, and its consumer %q already reads %q: "+
					"only one source in one zone can read a subject", st.info.Config.Name, name, topic)
			}
		}
	}
	return nil
}

func (st *stream) configOf(ctx context.Context, name string) (*jetstream.ConsumerConfig, error) {
	pull, err := st.Consumer(ctx, name)
	if err == nil {
		return &pull.CachedInfo().Config, nil
	}
	if !errors.Is(err, jetstream.ErrNotPullConsumer) {
		return nil, err
	}
	push, err := st.PushConsumer(ctx, name)
	if err != nil {
		return nil, err
	}
	return &push.CachedInfo().Config, nil
}

// overlap reports whether some subject matches both filters.
func overlap(a, b string) bool {
	as, bs := strings.Split(a, "."), strings.Split(b, ".")
	for i := range min(len(as), len(bs)) {
		if as[i] == ">" || bs[i] == ">" {
			return true
		}
		if as[i] != bs[i] && as[i] != "*" && bs[i] != "*" {
			return false
		}
	}
	return len(as) == len(bs)
}
