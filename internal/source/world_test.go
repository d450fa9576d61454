package source

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
)

// fataler is a *testing.T or a *rapid.T.
type fataler interface {
	Helper()
	Fatalf(format string, args ...any)
}

type messageID struct {
	partition int32
	offset    int64
}

func idOf(r *Record) messageID { return messageID{r.Partition.Index, r.Offset} }

// world is a broker and a function around a core. It checks the core's promises at each action. A message's Data says
// what the function does with it: it fails for those that begin with "bad".
type world struct {
	t    fataler
	cfg  Config
	core *Core
	now  time.Time

	log      [][]Record // by partition
	next     []int      // the index in log of the next fetch
	epoch    []uint32
	commits  []int64
	pending  []Action
	finished map[messageID]bool // handled, or stored as a dead letter
	seen     map[messageID]int  // calls
	letters  []string
	stored   int // letters, each with one or more messages
	calls    [][]string
	stalled  []bool // for each of calls

	down, rejecting, reporting bool // what the function and the zone do
	behind                     bool // what the broker says, rightly or not
	storeErr                   error
}

var errFull = errors.New("full")

func newWorld(t fataler, cfg Config, partitions int) *world {
	w := &world{
		t: t, cfg: cfg, now: time.Unix(1e9, 0), log: make([][]Record, partitions), next: make([]int, partitions),
		epoch: make([]uint32, partitions), commits: make([]int64, partitions),
		finished: map[messageID]bool{}, seen: map[messageID]int{},
	}
	w.restart()
	return w
}

func defaultConfig() Config {
	return Config{BatchSize: 100, BatchBytes: 1 << 20, BufferBytes: 1 << 20, RetryFor: 8 * time.Second}
}

// retries are those of defaultConfig.
const retries = 5

// restart replaces the consumer, which loses all results that are in flight.
func (w *world) restart() {
	w.core, w.pending = New(w.cfg), nil
	for p := range w.log {
		w.rewind(p)
	}
	w.step(Event{Kind: EvRelease, Lanes: AllLanes})
}

func (w *world) rewind(p int) {
	w.epoch[p]++
	w.next[p], _ = slices.BinarySearchFunc(w.log[p], w.commits[p], func(r Record, at int64) int {
		return int(r.Offset - at)
	})
}

func (w *world) partition(p int) broker.Partition {
	return broker.Partition{Topic: "t", Index: int32(p), Epoch: w.epoch[p]}
}

// publish leaves gaps between the offsets, as transactions do.
func (w *world) publish(key string, values ...string) {
	p := int(api.Hash(key) >> 8 % uint64(len(w.log)))
	for _, v := range values {
		r := Record{Partition: w.partition(p), Offset: int64(3*len(w.log[p]) + 1), Key: key, Data: []byte(v)}
		if strings.HasPrefix(v, "huge") {
			r.TooLarge = "too large"
		}
		w.log[p] = append(w.log[p], r)
	}
}

func (w *world) step(ev Event) {
	w.t.Helper()
	for _, a := range w.core.Step(w.now, &ev, nil) {
		switch a.Kind {
		case ActCall:
			w.checkCall(a.Batch)
		case ActCommit:
			w.checkPositions(a.Positions)
		case ActFetch:
			if w.core.bufferedBytes >= w.cfg.BufferBytes {
				w.t.Fatalf("fetches with %d bytes buffered", w.core.bufferedBytes)
			}
		case ActStore:
		}
		w.pending = append(w.pending, a)
	}
}

// checkCall: a key is in one call at a time, and each earlier message of it is finished or earlier in this call.
func (w *world) checkCall(b *Batch) {
	w.t.Helper()
	var values []string
	bytes, before := 0, map[messageID]bool{}
	for _, r := range b.Records {
		sameKey := func(o *Record) bool { return r.Key != "" && o.Key == r.Key }
		for _, a := range w.pending {
			if a.Kind == ActCall && slices.ContainsFunc(a.Batch.Records, sameKey) {
				w.t.Fatalf("key %s is in two calls", r.Key)
			}
		}
		for _, o := range w.log[r.Partition.Index] {
			if id := idOf(&o); sameKey(&o) && o.Offset < r.Offset && o.TooLarge == "" && !w.finished[id] && !before[id] {
				w.t.Fatalf("%s overtakes %s of key %s", r.Data, o.Data, r.Key)
			}
		}
		before[idOf(r)], values, bytes = true, append(values, string(r.Data)), bytes+len(r.Data)
		w.seen[idOf(r)]++
	}
	if len(values) == 0 || len(values) > w.cfg.BatchSize || bytes > w.cfg.BatchBytes && len(values) > 1 {
		w.t.Fatalf("a batch has %d messages and %d bytes", len(values), bytes)
	}
	w.calls = append(w.calls, values)
	var inv api.Invocation
	b.Describe(&inv, "", &api.EventSource{})
	w.stalled = append(w.stalled, inv.Retry && inv.Stalled)
}

func (w *world) checkPositions(positions []broker.Position) {
	w.t.Helper()
	for _, at := range positions {
		for _, r := range w.log[at.Partition.Index] {
			if r.Offset < at.Next && !w.finished[idOf(&r)] {
				w.t.Fatalf("position %d passes %s, which is not finished", at.Next, r.Data)
			}
		}
	}
}

func (w *world) commit(positions []broker.Position) {
	for _, at := range positions {
		if p := int(at.Partition.Index); at.Partition == w.partition(p) {
			w.commits[p] = at.Next
		}
	}
}

// complete completes a pending action. It returns false for a fetch without messages.
func (w *world) complete(i int) bool {
	w.t.Helper()
	a, ev := w.pending[i], Event{}
	switch a.Kind {
	case ActFetch:
		if ev = (Event{Kind: EvFetched, Records: w.fetch(), Behind: w.behind}); len(ev.Records) == 0 {
			return false
		}
	case ActCall:
		ev = Event{Kind: EvCalled, Batch: a.Batch, Result: w.run(a.Batch)}
	case ActStore:
		if ev = (Event{Kind: EvStored, Letter: a.Letter, Err: w.storeErr}); ev.Err == nil {
			w.stored++
			for _, r := range a.Letter.Records {
				w.finished[idOf(r)], w.letters = true, append(w.letters, string(r.Data))
			}
		}
	case ActCommit:
		if ev = (Event{Kind: EvCommitted, Err: w.storeErr}); ev.Err == nil {
			w.commit(a.Positions)
		}
	}
	w.pending = slices.Delete(w.pending, i, i+1)
	w.step(ev)
	return true
}

func (w *world) fetch() (records []Record) {
	for p := range w.log {
		for ; w.next[p] < len(w.log[p]) && len(records) < 200; w.next[p]++ {
			r := w.log[p][w.next[p]]
			r.Partition = w.partition(p)
			records = append(records, r)
		}
	}
	return records
}

func (w *world) run(b *Batch) (r Result) {
	if w.rejecting {
		return Result{Outcome: Rejected}
	}
	for i, m := range b.Records {
		if w.down || strings.HasPrefix(string(m.Data), "bad") {
			r.Failed = append(r.Failed, i)
		}
	}
	if len(r.Failed) > 0 && !w.reporting {
		return Result{Outcome: Failed}
	}
	for i, m := range b.Records {
		if !slices.Contains(r.Failed, i) {
			w.finished[idOf(m)] = true
		}
	}
	return r
}

// settle completes actions without letting time pass.
func (w *world) settle() {
	w.t.Helper()
	for i := 0; i < len(w.pending); i++ {
		if w.complete(i) {
			i = -1
		}
	}
}

// pass completes all actions at once, and fires only the timers that the core asks for.
func (w *world) pass(d time.Duration) {
	w.t.Helper()
	for end := w.now.Add(d); ; {
		w.settle()
		wait := w.core.Until(w.now, time.Hour)
		if w.now = w.now.Add(wait); w.now.After(end) {
			w.now = end
			return
		}
		w.step(Event{})
	}
}

// rebalance takes a partition away as Kafka does, and assigns it again.
func (w *world) rebalance(p int) {
	w.t.Helper()
	names := []broker.Partition{w.partition(p)}
	w.step(Event{Kind: EvRevoke, Partitions: names})
	for i := 0; ; i++ {
		positions, settled := w.core.Positions(names)
		if settled {
			w.checkPositions(positions)
			w.commit(positions)
			w.rewind(p)
			return
		}
		w.complete(i % len(w.pending))
	}
}

func (w *world) unfinished() (values []string) {
	for p, log := range w.log {
		for _, r := range log {
			if r.Offset >= w.commits[p] {
				values = append(values, string(r.Data))
			}
		}
	}
	return values
}
