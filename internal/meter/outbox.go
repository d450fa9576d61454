package meter

import (
	"errors"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// QueryKind is the wire.Query that takes a Report to the leader, as JSON. A Receipt is the reply.
	QueryKind = "usage"
	// ReportInterval is how often a node delivers its counts.
	ReportInterval = time.Second
	// batchRows keeps a Report within one message, even with the longest names of models.
	batchRows = 500
	// maxBatches is how many batches may wait to be stored. Then further counts are summed up for a later batch.
	maxBatches = 256
)

// Report is a node's message to its leader. It has one batch, or only asks for a Receipt.
type Report struct {
	// Epoch is the node's. Only that leader may take the report.
	Epoch api.Epoch `json:"epoch"`
	// Source names one start of a node. Its batches of each month are numbered from 1.
	Source string `json:"source"`
	Month  Month  `json:"month"`
	// Last is the previous receipt.
	Last Receipt `json:"last"`
	// Batch is the number of the batch in Rows, or 0.
	Batch uint64 `json:"batch,omitempty"`
	Rows  []Row  `json:"rows,omitempty"`
	// Flush asks the leader to store the ledger before it replies, since the node stops.
	Flush bool `json:"flush,omitempty"`
}

// Receipt has the numbers of the last batches of a source that a ledger has in memory, and in the store.
type Receipt struct {
	Ledger   string `json:"ledger"`
	Received uint64 `json:"received"`
	Stored   uint64 `json:"stored"`
}

// Queue has the counts of one source and month that are not stored yet.
type Queue struct {
	Source string  `json:"source"`
	Month  Month   `json:"month"`
	Last   Receipt `json:"last"`
	// Batches are numbered from Last.Stored + 1. They never change.
	Batches [][]Row `json:"batches"`
	open    Tally
}

// Outbox keeps a node's counts until they are stored.
type Outbox struct {
	source string
	queues []*Queue
}

// NewOutbox returns the outbox of a source. left is what Close has returned when the node last stopped. It does no harm
// if that was delivered before.
func NewOutbox(source string, left []Queue) *Outbox {
	o := &Outbox{source: source}
	for _, q := range left {
		q.Last.Received = min(max(q.Last.Received, q.Last.Stored), q.sealed())
		o.queues = append(o.queues, &q)
	}
	return o
}

// Add adds counts to the month of now.
func (o *Outbox) Add(now time.Time, t Tally) {
	if t.Len() == 0 {
		return
	}
	month := MonthOf(now)
	i := slices.IndexFunc(o.queues, func(q *Queue) bool { return q.Source == o.source && q.Month == month })
	if i < 0 { // empty queues stay: the clock may return to their month, whose numbers must continue
		i, o.queues = len(o.queues), append(o.queues, &Queue{Source: o.source, Month: month})
	}
	o.queues[i].open.addRows(t.Rows())
}

// Deliver gives send the batches that the leader lacks, and drops those that are stored. After an error they are sent
// again the next time.
func (o *Outbox) Deliver(flush bool, send func(*Report) (Receipt, error)) (err error) {
	for _, q := range o.queues {
		if flush || q.Last.Received == q.sealed() && len(q.Batches) < maxBatches {
			q.seal()
		}
		err = errors.Join(err, q.deliver(flush, send))
	}
	return err
}

// Close returns all that is not stored, for the next NewOutbox.
func (o *Outbox) Close() (left []Queue) {
	for _, q := range o.queues {
		if q.seal(); len(q.Batches) > 0 {
			left = append(left, *q)
		}
	}
	return left
}

// sealed returns the number of the last batch.
func (q *Queue) sealed() uint64 { return q.Last.Stored + uint64(len(q.Batches)) }

func (q *Queue) seal() {
	q.Batches = slices.AppendSeq(q.Batches, slices.Chunk(q.open.Rows(), batchRows))
	q.open = Tally{}
}

func (q *Queue) deliver(flush bool, send func(*Report) (Receipt, error)) error {
	for n := len(q.Batches); n >= 0 && len(q.Batches) > 0; n-- { // each batch, and one report to find a new leader
		r := &Report{Source: q.Source, Month: q.Month, Last: q.Last}
		if q.Last.Received < q.sealed() {
			r.Batch, r.Rows = q.Last.Received+1, q.Batches[q.Last.Received-q.Last.Stored]
		}
		r.Flush = flush && q.Last.Received+1 >= q.sealed()
		got, err := send(r)
		if err != nil {
			return err
		}
		got.Stored = min(max(got.Stored, q.Last.Stored), q.sealed())
		got.Received = min(max(got.Received, got.Stored), q.sealed()) // it falls after a failover
		q.Batches, q.Last = slices.Delete(q.Batches, 0, int(got.Stored-q.Last.Stored)), got
		if got.Received == q.sealed() {
			break
		}
	}
	return nil
}
