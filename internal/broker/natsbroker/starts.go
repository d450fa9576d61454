package natsbroker

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
)

// startsKey names the topicStarts in a consumer's metadata.
const startsKey = "rubato.starts"

// topicStarts has the first sequence that a source wants of each filter. A consumer has one position for all, so the
// server also sends older messages of a topic that was added. Removed filters stay, since a wider one may have replaced
// them. It is empty when the position has passed all starts.
type topicStarts map[string]uint64

func startsOf(cfg *jetstream.ConsumerConfig) topicStarts {
	s := topicStarts{}
	if json.Unmarshal([]byte(cfg.Metadata[startsKey]), &s) != nil || s == nil {
		return topicStarts{}
	}
	return s
}

// nextStarts returns the metadata of a consumer that continues at position. Topics that are new start at end.
func nextStarts(previous *jetstream.ConsumerConfig, topics []string, position, end uint64) map[string]string {
	starts, known := startsOf(previous), filtersOf(previous)
	for _, filter := range known {
		starts[filter] = max(starts[filter], position)
	}
	needed := false
	for _, topic := range topics {
		if !slices.Contains(known, topic) {
			starts[topic] = end
		}
		needed = needed || starts[topic] > position
	}
	if !needed {
		return nil
	}
	text, _ := json.Marshal(starts) // has only strings and numbers
	return map[string]string{startsKey: string(text)}
}

func (s topicStarts) wants(subject string, sequence uint64) bool {
	for filter, start := range s {
		if sequence >= start && overlap(filter, subject) {
			return true
		}
	}
	return len(s) == 0
}

func filtersOf(cfg *jetstream.ConsumerConfig) []string {
	if len(cfg.FilterSubjects) > 0 {
		return cfg.FilterSubjects
	}
	return []string{cmp.Or(cfg.FilterSubject, ">")}
}
