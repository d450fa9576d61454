package bench

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"
)

// The benchmark reports no figure for a consumer that loses messages, or reorders those of a key.
func TestLedgerVerifies(t *testing.T) {
	const base, n = 5000, eventKeys + 1
	const early, late = base, base + eventKeys // the only two with the same key
	type batch struct {
		second int64
		ids    []int
	}
	for name, c := range map[string]struct {
		batches []batch
		repeats int
		want    string
	}{
		"in order":            {batches: []batch{{1, []int{early, late}}}},
		"receipts overtake":   {batches: []batch{{2, []int{late}}, {1, []int{early}}}},
		"a repeat":            {batches: []batch{{3, []int{early}}, {1, []int{early}}, {2, []int{late}}}, repeats: 1},
		"of another trial":    {batches: []batch{{1, []int{early, base - 1, base + n, -1}}}, want: "6000 has not arrived"},
		"swapped in a batch":  {batches: []batch{{1, []int{late, early}}}, want: "6000 arrived before message 5000"},
		"swapped across them": {batches: []batch{{2, []int{early}}, {1, []int{late}}}, want: "6000 arrived before"},
	} {
		l := newLedger(base, n)
		for id := late - 1; id > early; id-- { // other keys may come in any order
			l.record(time.Unix(1, 0), id)
		}
		for _, b := range c.batches {
			l.record(time.Unix(b.second, 0), b.ids...)
		}
		if err := l.verify(n); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
		if got := l.soFar().repeats; got != c.repeats {
			t.Errorf("%s: %d repeats, want %d", name, got, c.repeats)
		}
	}
}

func TestEventIDs(t *testing.T) {
	event, err := json.Marshal([]any{
		map[string]string{"topic": bodyMark + "000000001", "data": string(messageBody(7))},
		map[string][]byte{"key": []byte("3"), "value": messageBody(999_999_999)},
		strings.Repeat("x", messageBytes), string(encodedMark) + strings.Repeat("!", messageBytes),
	})
	if got := eventIDs(event); err != nil || !slices.Equal(got, []int{7, 999_999_999}) {
		t.Errorf("%v, %v in %s", got, err, event)
	}
}

func TestEventsRejectsBrokers(t *testing.T) {
	for _, c := range []struct{ brokers, want string }{
		{"amqp://h:1", "want nats://"}, {"kafka://h", "want nats://"}, {"mqtt://u:hunter2@h:1", "or credentials"},
		{"kafka://h:1,g:2", "want nats://"}, {"nats://h:1 nats://g:1", "two nats brokers"},
	} {
		o := DefaultEventsOptions()
		o.Brokers = strings.Fields(c.brokers)
		if err := o.Validate(); err == nil || !strings.Contains(err.Error(), c.want) ||
			strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want %q", c.brokers, err, c.want)
		}
	}
}
