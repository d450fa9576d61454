package api

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// KindSource is the kind of a Resource with an EventSource.
const KindSource ResourceKind = "source"

// EventSource is a source: it calls a function with the messages of a broker, at least once and in batches.
type EventSource struct {
	// Broker is the name of a broker in the settings of the zone's schedulers.
	Broker string `msgpack:"b" json:"broker"`
	// Topics are MQTT topic filters, Kafka topics, or subjects of one JetStream stream.
	Topics []string `msgpack:"t" json:"topics"`
	// Function is NAME or NAME:QUALIFIER.
	Function string `msgpack:"f" json:"function"`
	// Zone is the zone whose leader consumes, or AllZones.
	Zone string `msgpack:"z" json:"zone"`
	// Order is OrderKey, OrderPartition or OrderNone. Empty means OrderKey.
	Order string `msgpack:"o,omitempty" json:"order,omitempty"`
	// Start is StartLatest or StartEarliest. Empty means StartLatest. It applies only until the broker has a position.
	Start string `msgpack:"st,omitempty" json:"start,omitempty"`
	// BatchSize limits the messages of one call. 0 means DefaultBatchSize, and at most InlineBytes.
	BatchSize int `msgpack:"bs,omitempty" json:"batch_size,omitempty"`
	// RetryFor is how long a failing message is retried before it can become a dead letter: a duration such as "5m",
	// or RetryForever. Empty means DefaultRetryFor. It needs version 7 of the log.
	RetryFor string `msgpack:"rf,omitempty" json:"retry_for,omitempty"`
	// Secret names a secret of the tenant with the value USER:PASSWORD. It replaces the operator's credentials.
	Secret string `msgpack:"se,omitempty" json:"secret,omitempty"`
	// App is as in Extras.
	App string `msgpack:"a,omitempty" json:"app,omitempty"`
	// Paused stops the calls; the messages wait. A source that is replaced stays paused.
	Paused bool `msgpack:"pd,omitempty" json:"paused,omitempty"`
	// ID is random, and part of the names of the consumer group and the client. So no other cluster, and no later source
	// or tenant of the same name, shares them. The gateway assigns it, and it never changes.
	ID string `msgpack:"i" json:"id,omitempty"`
}

// AllZones as a source's Zone means every zone that has its broker.
const AllZones = "*"

// Values of EventSource.Order: which messages are delivered in the order in which the broker has them.
const (
	// OrderKey orders those with the same Kafka key, MQTT topic or NATS subject.
	OrderKey = "key"
	// OrderPartition orders those of a Kafka partition, and all of an MQTT or NATS source.
	OrderPartition = "partition"
	OrderNone      = "none"
)

// Values of EventSource.Start.
const (
	StartLatest = "latest"
	// StartEarliest includes what the broker already has. With MQTT, those are the retained messages.
	StartEarliest = "earliest"
)

// Values of EventSource.RetryFor.
const (
	DefaultRetryFor = "8s"
	RetryForever    = "forever"
)

// Limits of sources. They are part of the log's format.
const (
	DefaultBatchSize = 100
	MaxBatchSize     = 10_000
	MaxTopics        = 32
	MaxTopicLen      = 512
	SourceIDLen      = 8
)

var sourceIDRE = regexp.MustCompile(`^[a-z0-9]+$`)

// RunsIn reports whether a zone consumes the source, if it has its broker.
func (s *EventSource) RunsIn(zone string) bool { return s.Zone == zone || s.Zone == AllZones }

// Batch returns BatchSize or its default.
func (s *EventSource) Batch() int { return cmp.Or(s.BatchSize, DefaultBatchSize) }

// RetryDuration parses RetryFor or its default. RetryForever is the longest duration.
func (s *EventSource) RetryDuration() (time.Duration, error) {
	if s.RetryFor == RetryForever {
		return math.MaxInt64, nil
	}
	const maxLen = 32
	d, err := time.ParseDuration(cmp.Or(s.RetryFor, DefaultRetryFor))
	if err != nil || d < 0 || len(s.RetryFor) > maxLen {
		return 0, fmt.Errorf("%w: retry-for %q: want a duration such as 0s, 5m or 48h, or forever",
			ErrInvalid, clip(s.RetryFor))
	}
	return d, nil
}

func (s *EventSource) clone() *EventSource {
	if s == nil {
		return nil
	}
	c := *s
	c.Topics = slices.Clone(s.Topics)
	return &c
}

// validate leaves the syntax of topics to the zone, which knows the broker's kind.
func (s *EventSource) validate(v *Validator) {
	v.Add(CheckName("broker", s.Broker), CheckTarget(s.Function))
	if s.Zone != AllZones {
		v.Add(CheckName("zone", s.Zone))
	}
	v.Require(len(s.Topics) >= 1 && len(s.Topics) <= MaxTopics, "%d topics: want 1-%d", len(s.Topics), MaxTopics)
	for i, t := range s.Topics[:min(len(s.Topics), MaxTopics)] {
		v.Require(t != "" && len(t) <= MaxTopicLen && utf8.ValidString(t) && !strings.ContainsFunc(t, unicode.IsControl),
			"topic %q: want 1-%d bytes of UTF-8 without control characters", clip(t), MaxTopicLen)
		v.Require(!slices.Contains(s.Topics[:i], t), "topic %q: listed twice", clip(t))
	}
	v.Require(slices.Contains([]string{"", OrderKey, OrderPartition, OrderNone}, s.Order),
		"order %q: want key, partition or none", clip(s.Order))
	v.Require(slices.Contains([]string{"", StartLatest, StartEarliest}, s.Start),
		"start %q: want latest or earliest", clip(s.Start))
	v.Require(s.BatchSize >= 0 && s.BatchSize <= MaxBatchSize, "batch size %d: want 1-%d", s.BatchSize, MaxBatchSize)
	v.Require(len(s.ID) == SourceIDLen && sourceIDRE.MatchString(s.ID),
		"source ID %q: want %d lowercase letters or digits", clip(s.ID), SourceIDLen)
	_, err := s.RetryDuration()
	v.Add(err)
	if s.Secret != "" {
		v.Add(CheckResourceName(KindSecret, s.Secret))
	}
	if s.App != "" {
		v.Add(CheckName("app", s.App))
	}
}

// SourceState says what a source does in a zone.
type SourceState string

// The states of sources.
const (
	// SourceStarting: it connects for the first time under this leader.
	SourceStarting SourceState = "starting"
	SourceRunning  SourceState = "running"
	SourcePaused   SourceState = "paused"
	// SourceSuspended: its tenant is suspended.
	SourceSuspended SourceState = "suspended"
	// SourceDisconnected: the broker cannot be reached or used. It reconnects by itself.
	SourceDisconnected SourceState = "disconnected"
	// SourceBackoff: the function fails for every message, or the zone rejects every call. It retries by itself.
	SourceBackoff SourceState = "backoff"
	// SourceBlocked: a dead letter cannot be stored. It continues when there is space.
	SourceBlocked SourceState = "blocked"
	// SourceUnknown: the zone's leader has not replied. Only gateways set it.
	SourceUnknown SourceState = "unknown"
)

// SourceStatus is the state of a source in one zone. Counts start at 0 under each leader.
type SourceStatus struct {
	Tenant string      `json:"tenant"`
	Name   string      `json:"name"`
	Zone   string      `json:"zone"`
	State  SourceState `json:"state"`
	// Problem says why messages are not delivered or may be lost now, and what to do. It is empty if all is well.
	Problem string `json:"problem,omitempty"`
	// Lag is the number of messages that wait or are in progress, or -1 if it is not known. With MQTT, it excludes
	// those that are still at the broker.
	Lag int64 `json:"lag"`
	// Rate is the number of messages that were delivered per second, over the last 10 seconds.
	Rate float64 `json:"rate_per_second"`
	// Delivered counts the messages that the function has handled, FailedCalls the calls that it has failed wholly or in
	// part, and DeadLetters the messages that became one.
	Delivered   uint64 `json:"delivered"`
	FailedCalls uint64 `json:"failed_calls"`
	DeadLetters uint64 `json:"dead_letters"`
	// FailingKeys is the number of keys that wait for the retry of a message.
	FailingKeys int `json:"failing_keys"`
	// LastError is the latest error of the function, the zone or the broker, and LastErrorMs its Unix time.
	LastError   string `json:"last_error,omitempty"`
	LastErrorMs int64  `json:"last_error_ms,omitempty"`
	// LastLoss describes the latest known loss of messages at the broker, and LastLossMs is when it was noticed.
	LastLoss   string `json:"last_loss,omitempty"`
	LastLossMs int64  `json:"last_loss_ms,omitempty"`
	// LastCertainLossMs is LastLossMs without the losses that are only possible.
	LastCertainLossMs int64 `json:"last_certain_loss_ms,omitempty"`
	// RetryFor is the setting as the zone has it.
	RetryFor string `json:"retry_for,omitempty"`
	// SpoolBytes is the size of an MQTT source's spooled messages. With SpoolFull, the broker has to queue further ones,
	// and drops them at its own limit.
	SpoolBytes int64 `json:"spool_bytes,omitempty"`
	SpoolFull  bool  `json:"spool_full,omitempty"`
}

// Broker is what a tenant may know of a broker in a zone's settings.
type Broker struct {
	Name string `json:"name"`
	Zone string `json:"zone"`
	// Kind is "mqtt", "kafka" or "nats".
	Kind string `json:"kind"`
	// TopicPrefixes are those that the tenant's topics must begin with. Without any, all topics are allowed.
	TopicPrefixes []string `json:"topic_prefixes,omitempty"`
	// NeedsSecret: a source must have the tenant's own credentials.
	NeedsSecret bool `json:"needs_secret,omitempty"`
}
