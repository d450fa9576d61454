package asyncq

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/semaphore"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/zonesched/async"
)

const largeCall = 200_000

// link delivers messages one after another, in virtual time.
type link struct {
	perMessage, rtt time.Duration

	mu      sync.Mutex
	freeAt  time.Time
	backlog time.Duration // the longest so far
}

func (l *link) get(context.Context) (*jetstream.RawStreamMsg, error) {
	l.mu.Lock()
	wait := max(time.Until(l.freeAt), 0) + l.perMessage
	l.freeAt, l.backlog = time.Now().Add(wait), max(l.backlog, wait)
	l.mu.Unlock()
	<-time.After(wait + l.rtt)
	return &jetstream.RawStreamMsg{Data: make([]byte, largeCall)}, nil
}

func TestReadsFillTheLinkWithoutQueueing(t *testing.T) {
	const calls = 200
	for _, l := range []*link{{perMessage: time.Second}, {perMessage: 5 * time.Millisecond, rtt: 50 * time.Millisecond}} {
		synctest.Test(t, func(t *testing.T) {
			q, began := &Queue{window: newWindow(), reads: semaphore.NewWeighted(maxReads)}, time.Now()
			q.window.setMean(largeCall)
			read := func(bytes int) {
				ctx, cancel := stall.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				if _, err := q.fetch(ctx, bytes, l.get); err != nil {
					t.Error(err)
				}
			}
			var loads sync.WaitGroup
			for range calls {
				loads.Go(func() { read(largeCall) })
			}
			synctest.Wait()
			if read(0); time.Since(began) > 4*(l.perMessage+l.rtt) {
				t.Errorf("a scan waits %v behind loads", time.Since(began))
			}
			loads.Wait()
			if took := time.Since(began); l.backlog > l.perMessage+windowDelay || took > calls*l.perMessage*3/2 {
				t.Errorf("%v per message: the reads take %v, and delay others by %v", l.perMessage, took, l.backlog)
			}
		})
	}
}

func TestLargeCallsAreReadOnlyToListAndRunThem(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	ids := []string{"a", "b", "c", "d"}
	for _, id := range ids {
		inv := call(id)
		inv.Payload = make([]byte, largeCall)
		b.must(b.q.Accept(b.ctx, inv))
	}
	for range 5 { // only the first poll reads the call
		if _, pending, err := b.result("d"); !pending {
			t.Fatalf("the call is not pending: %v", err)
		}
	}
	b.lead(nil, limitOne).expect(ids...)
	b.empty()
	if reads := b.q.window.total() / largeCall; reads > 1+2*len(ids)+2 { // a host that stalls for seqTTL adds one
		t.Errorf("%d reads of %d calls", reads, len(ids))
	}
}

// failingOnce fails the first read of the message at seq.
type failingOnce struct {
	jetstream.Stream
	seq  uint64
	once sync.Once
}

func (s *failingOnce) GetMsg(
	ctx context.Context, seq uint64, o ...jetstream.GetMsgOpt,
) (raw *jetstream.RawStreamMsg, err error) {
	if raw, err = s.Stream.GetMsg(ctx, seq, o...); seq == s.seq {
		s.once.Do(func() { raw, err = nil, api.ErrUnavailable })
	}
	return raw, err
}

func TestFailedBatchKeepsWhatItHasRead(t *testing.T) {
	t.Parallel()
	const calls = 3 * batchReaders
	b := newBed(t, nil)
	for i := range calls {
		b.store(fmt.Sprint("i", i))
	}
	b.q.stream = &failingOnce{Stream: b.q.stream, seq: 5}
	stream, listed := b.countReads(), uint64(0)
	ctx, cancel := context.WithCancel(b.ctx)
	defer cancel()
	b.q.Read(ctx, func(ev *async.Event) int {
		for _, m := range ev.Messages {
			if listed++; m.Seq != listed {
				t.Errorf("message %d is listed as number %d", m.Seq, listed)
			}
		}
		if ev.Kind == async.EvScanned {
			cancel()
		}
		return calls
	})
	if reads := stream.reads.Load(); listed != calls || reads != calls+1 {
		t.Errorf("%d of %d calls are listed after %d reads", listed, calls, reads)
	}
}

func TestSequencesAreStableWhilePollsShowTheSameStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		old := &async.Message{ReadAt: now.Add(-time.Minute)}
		for name, c := range map[string]struct {
			last stablePeriod
			want bool
		}{
			"the same stream": {stablePeriod{to: now}, true},
			"a gap in polls":  {stablePeriod{to: now.Add(-seqTTL)}, false},
			"a new stream":    {stablePeriod{to: now, created: now}, false},
			"a restored one":  {stablePeriod{to: now, lastSeq: 1}, false},
		} {
			q := &Queue{}
			if q.stable.Store(c.last.extend(now, &jetstream.StreamInfo{})); q.keepsSeq(old) != c.want {
				t.Errorf("%s: want %v", name, c.want)
			}
		}
	})
}
