// Package broker is the interface to the message brokers that sources consume, and has the operator's settings for
// them. Its subpackages have one Driver each. Package sourced calls them; they decide nothing about calls or retries.
//
// All brokers look like Kafka: messages have a partition and an offset, and a consumer commits a position.
package broker

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"time"
)

// Kind is the protocol of a broker.
type Kind string

// The kinds of brokers.
const (
	MQTT  Kind = "mqtt"
	Kafka Kind = "kafka"
	NATS  Kind = "nats"
)

const (
	// FetchBytes is about the most that one Fetch returns, and that a consumer reads ahead. A larger message comes alone.
	FetchBytes = 2 << 20
	// MaxValueBytes limits Message.Value. It is more than a call can take; the rest is cut off.
	MaxValueBytes = 16 << 20
)

// Partition is a sequence of messages. MQTT and NATS consumers have one, the zero value.
type Partition struct {
	Topic string
	Index int32
	// Epoch rises each time the partition is assigned to this consumer.
	Epoch uint32
}

// Header is a Kafka or NATS header, or an MQTT property. Keys can repeat.
type Header struct {
	Key   string
	Value []byte
}

// Message is immutable once it has been fetched.
type Message struct {
	Partition Partition
	// Offset rises within the partition, perhaps with gaps. It is the same when the message is delivered again.
	Offset int64
	// Topic is the Kafka topic, the MQTT topic or the NATS subject.
	Topic string
	// Key is Kafka's key, or nil. A nil Value is a Kafka tombstone.
	Key, Value []byte
	Headers    []Header
	// Time is the same when the message is delivered again. AppendTime means that a Kafka broker has set it.
	Time       time.Time
	AppendTime bool
	// Retained marks an MQTT message that was published before the subscription.
	Retained bool
	// CutBytes is how much of Value is missing, see MaxValueBytes.
	CutBytes int64
}

// Position says that all messages of a partition below the offset Next are handled.
type Position struct {
	Partition Partition
	Next      int64
}

// Endpoint is how to reach a broker.
type Endpoint struct {
	// Addresses are HOST:PORT.
	Addresses []string
	// Dial makes every TCP connection, also to addresses that the broker advertises. It does not start TLS.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// TLS is nil for plain connections. It has no ServerName unless the operator has set one.
	TLS *tls.Config
	// User and Password may be empty. For NATS, a Password without a User is a token.
	User, Password string
	// Mechanism is Kafka's: "plain", "scram-sha-256" or "scram-sha-512".
	Mechanism string
	// CredentialsFile is a NATS file with a user's JWT and seed, or "".
	CredentialsFile string
}

// Subscription is a source in one zone.
type Subscription struct {
	Endpoint
	Tenant, Source string
	// ID is api.EventSource.ID.
	ID string
	// Group names the source at the broker, and ClientID the source in this zone. Both have at most 220 letters, digits,
	// '-' and '_'. Zones share a Kafka group. MQTT sessions and NATS consumers are per zone.
	Group, ClientID string
	// Topics can change between two calls of Open. Then nothing that has arrived for the remaining ones is lost.
	Topics []string
	// Earliest is api.StartEarliest.
	Earliest bool
	Log      *slog.Logger
	// Leads reports whether this scheduler still leads its zone. A consumer asks before it connects again, since that
	// would evict its successor.
	Leads func() bool
	// Revoke is called before partitions go to another zone. It returns the positions to commit when their calls have
	// completed, or when ctx is done. Messages of these partitions that Fetch still returns are ignored.
	Revoke func(ctx context.Context, partitions []Partition) []Position
	// Stored tells Check that the source exists, so the broker may have its session.
	Stored bool
	// Subscribed is when this scheduler last opened these Topics, or zero. Since then the broker must have a position.
	Subscribed time.Time
	// OnLoss gets the texts of ReportLoss and ReportCertainLoss. It does not block, and may be nil.
	OnLoss func(text string, certain bool)
}

// ReportLoss tells the operator and the tenant that the broker no longer has messages that may not have been delivered.
func (s *Subscription) ReportLoss(format string, args ...any) {
	s.report(fmt.Sprintf(format, args...), false)
}

// ReportCertainLoss is ReportLoss for messages that are known to be the source's, and unread.
func (s *Subscription) ReportCertainLoss(format string, args ...any) {
	s.report(fmt.Sprintf(format, args...), true)
}

func (s *Subscription) report(text string, certain bool) {
	s.Log.Warn("a source may have lost messages", "cause", text, "certain", certain)
	if s.OnLoss != nil {
		s.OnLoss(text, certain)
	}
}

// Driver speaks one protocol. Errors that only a change of the source or the broker's settings can fix, such as a wrong
// password or topic, are api.ErrInvalid. Others are api.ErrUnavailable. Tenants read them, so they have no credentials.
type Driver interface {
	// Check connects, and verifies the credentials and the topics. It leaves nothing at the broker, and does not disturb
	// a Consumer of the same subscription.
	Check(ctx context.Context, s *Subscription) error
	// Open replaces any other Consumer of the ClientID at once. When it returns, the broker keeps every later message
	// until it is committed. ctx limits only Open itself.
	Open(ctx context.Context, s *Subscription) (Consumer, error)
	// Delete removes the position and the messages that are kept for a subscription, if there are any.
	Delete(ctx context.Context, s *Subscription) error
}

// Consumer reads a subscription from its committed positions on. Fetch and Commit have one caller each, and run
// concurrently with State. It survives outages of the broker, and stays a member however long Fetch is not called.
type Consumer interface {
	// Fetch waits for at least one message. It returns those of a partition in order, each once, and skips none. After
	// an error other than ctx's, the Consumer must be closed; a new one repeats what was not committed.
	Fetch(ctx context.Context) ([]Message, error)
	// Commit stores positions. It ignores partitions of an earlier Epoch. After an error it can be called again.
	Commit(ctx context.Context, positions []Position) error
	// State does not wait for the broker. It is at most about 2 seconds old, also while Fetch is not called.
	State() State
	// Close commits nothing. It returns within about a second, when the goroutines have exited. It can be called again.
	Close()
}

// State describes a Consumer.
type State struct {
	// Err says why no messages arrive now. It is nil while the consumer is connected.
	Err error
	// Failed means that the consumer will not recover from Err: it must be replaced, also while Fetch is not called.
	Failed bool
	// Unfetched is the number of messages that Fetch has not returned yet, or -1 if it is not known.
	Unfetched int64
	// SpoolBytes and SpoolFull are as in api.SourceStatus.
	SpoolBytes int64
	SpoolFull  bool
}

// Spooler is a Driver that stores messages in the zone.
type Spooler interface {
	// Sweep deletes what is spooled for sources that no longer exist.
	Sweep(ctx context.Context, exists func(tenant, id string) bool) error
}
