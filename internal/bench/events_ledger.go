package bench

import (
	"bytes"
	"fmt"
	"sync"
	"time"
)

// Messages have consecutive IDs, in the order of publication. The key is the ID modulo eventKeys.
const (
	eventKeys    = 1000
	messageBytes = 64
	// A body is bodyMark, idDigits digits and padding. Both lengths are multiples of 3, so that Base64 keeps them apart.
	bodyMark = "id#"
	idDigits = 9
)

var bodyPadding = bytes.Repeat([]byte{'.'}, messageBytes-len(bodyMark)-idDigits)

func messageBody(id int) []byte {
	return fmt.Appendf(make([]byte, 0, messageBytes), "%s%0*d%s", bodyMark, idDigits, id, bodyPadding)
}

// messageID returns the ID in a body, or in its beginning. It returns -1 for any other text.
func messageID(body []byte) (id int) {
	if len(body) < len(bodyMark)+idDigits || string(body[:len(bodyMark)]) != bodyMark {
		return -1
	}
	for _, c := range body[len(bodyMark):][:idDigits] {
		if c < '0' || c > '9' {
			return -1
		}
		id = 10*id + int(c-'0')
	}
	return id
}

// ledger records when the messages of one trial reached their handler. It is safe for concurrent use.
type ledger struct {
	base int // the first message's ID

	mu    sync.Mutex
	first []delivery // of each message, by ID-base
	totals
}

// delivery is the arrival of a message at its handler. The zero value means that it has not arrived.
type delivery struct {
	unixNs int64
	serial int // orders the messages of a batch
}

func (d delivery) before(o delivery) bool {
	return d.unixNs < o.unixNs || d.unixNs == o.unixNs && d.serial < o.serial
}

// totals summarize a ledger.
type totals struct {
	arrived, repeats, batches int
	earliestNs, latestNs      int64 // of first deliveries
}

func newLedger(base, messages int) *ledger {
	return &ledger{base: base, first: make([]delivery, messages)}
}

// record notes a batch. Sandboxes report on separate connections, so batches need not come in the order of their times.
// Messages of other trials are ignored.
func (l *ledger) record(at time.Time, ids ...int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.batches++
	for _, id := range ids {
		if id < l.base || id >= l.base+len(l.first) {
			continue
		}
		d, first := delivery{at.UnixNano(), 1 + l.arrived + l.repeats}, &l.first[id-l.base]
		if *first != (delivery{}) {
			if l.repeats++; d.before(*first) {
				*first = d
			}
			continue
		}
		if l.arrived == 0 || d.unixNs < l.earliestNs {
			l.earliestNs = d.unixNs
		}
		*first, l.arrived, l.latestNs = d, l.arrived+1, max(l.latestNs, d.unixNs)
	}
}

func (l *ledger) soFar() totals {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.totals
}

// arrival returns when the trial's message number i first reached the handler.
func (l *ledger) arrival(i int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Unix(0, l.first[i].unixNs)
}

// verify checks that the first n messages have arrived, and those of each key in order.
func (l *ledger) verify(n int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, d := range l.first[:n] {
		if d == (delivery{}) {
			return fmt.Errorf("message %d has not arrived", l.base+i)
		}
		if i >= eventKeys && d.before(l.first[i-eventKeys]) {
			return fmt.Errorf("message %d arrived before message %d, which has the same key", l.base+i, l.base+i-eventKeys)
		}
	}
	return nil
}
