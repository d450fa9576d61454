package asyncq

import (
	"container/list"
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

// Backlog keeps the calls of functions with a concurrency limit in the queue until the zone can nearly run them. It
// does not enforce the limit: the zone does.
//
// The server delivers calls in order, so a call that must wait is parked: it is returned with a delay, and only the
// subject for its acknowledgement stays in memory. When its turn comes, a second negative acknowledgement makes the
// server deliver it at once. The delay only matters if that is lost, or until the next leader has found the
// call.
//
// A Backlog serves one term of a leader, and is safe for concurrent use.
type Backlog struct {
	q       *Queue
	limitOf func(function string) *int

	mu      sync.Mutex
	lines   map[string]*line   // by "tenant/name"
	tickets map[string]*ticket // by call ID; at most Config.MaxPending
	active  map[string]int     // deliveries that count in line.active, by call ID
	extra   int                // sum of line.extra
}

// line has the calls of one function.
type line struct {
	function string
	active   int       // calls that are being handled
	extra    int       // those of them that do not count in Config.MaxRunning
	parked   list.List // of *ticket, in order of arrival
	recalled list.List // the same for calls that are on their way back
}

// ticket is a parked call.
type ticket struct {
	id, reply  string
	line       *line
	at         *list.Element
	recalledAt time.Time // zero while it is in line.parked
}

const (
	// Beyond its limit, a function has as many calls in progress again, plus minLookahead, but at most maxLookahead more.
	// So the next call is ready when one completes. These do not count in Config.MaxRunning, up to maxExtra for all
	// functions together.
	minLookahead, maxLookahead = 8, 64
	maxExtra                   = 1024
	// A parked call returns by itself within minPark, plus parkStep for each call before it, and at most within
	// maxReturn. So the next leader soon has calls to run, and a long backlog causes few deliveries.
	minPark, parkStep = 5 * time.Second, 50 * time.Millisecond
	// recallTimeout is how long a recalled call keeps its place. It may have been canceled.
	recallTimeout = 2 * time.Second
	// refillInterval is how soon a changed limit takes effect.
	refillInterval = 100 * time.Millisecond
)

// NewBacklog returns an empty backlog. limitOf returns the present limit of "tenant/name", or nil.
func (q *Queue) NewBacklog(limitOf func(function string) *int) *Backlog {
	return &Backlog{
		q: q, limitOf: limitOf, lines: map[string]*line{}, tickets: map[string]*ticket{}, active: map[string]int{},
	}
}

// Serve is Queue.Serve with limits. A call for which expired returns true goes to handle at once, as a late one does.
func (b *Backlog) Serve(ctx context.Context, expired func(*Item) bool, handle func(*Item)) {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { b.refillUntil(ctx) })
	var inherited [lanes]sync.Once
	b.q.Serve(ctx, func(it *Item) {
		if lane := laneOf(it.Call.Tenant); b.limitOf(it.Call.FunctionID()) != nil {
			inherited[lane].Do(func() {
				background.Go(func() {
					if err := b.inherit(ctx, it); err != nil && ctx.Err() == nil {
						b.q.log.Warn("cannot list the parked calls; they return within a minute", "lane", lane, "err", err)
					}
				})
			})
		}
		if it.Late || expired(it) {
			b.Forget(it.Call.ID)
			handle(it)
		} else if leave := b.enter(it); leave != nil {
			defer leave()
			handle(it)
		}
	})
}

func (b *Backlog) refillUntil(ctx context.Context) {
	tick := time.NewTicker(refillInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		b.mu.Lock()
		for _, l := range b.lines {
			b.refillLocked(l)
		}
		b.mu.Unlock()
	}
}

// window returns how many calls of a function may be in progress, and how many of them are beyond its limit.
func (b *Backlog) window(function string) (calls, lookahead int) {
	switch limit := b.limitOf(function); {
	case limit == nil:
		return math.MaxInt, 0
	case *limit == 0:
		return 0, 0
	default:
		lookahead = min(*limit+minLookahead, maxLookahead)
		return *limit + lookahead, lookahead
	}
}

// enter returns the function to call after a call was handled, or parks the call and returns nil.
func (b *Backlog) enter(it *Item) (leave func()) {
	function := it.Call.FunctionID()
	window, lookahead := b.window(function)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.lines[function] == nil && window == math.MaxInt {
		return func() {}
	}
	id, l := it.Call.ID, b.lineLocked(function)
	t := b.tickets[id]
	recalled := t != nil && !t.recalledAt.IsZero()
	if recalled {
		b.removeLocked(t)
	}
	if l.active+l.recalled.Len() >= window || !recalled && l.parked.Len() > 0 {
		b.parkLocked(l, it, recalled)
		return nil
	}
	extra := 0
	if l.extra < lookahead && b.extra < maxExtra {
		extra = 1
		it.freeRoom()
	}
	l.active, l.extra, b.extra = l.active+1, l.extra+extra, b.extra+extra
	b.active[id]++
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.active[id]--; b.active[id] == 0 {
			delete(b.active, id)
		}
		l.active, l.extra, b.extra = l.active-1, l.extra-extra, b.extra-extra
		b.refillLocked(l)
	}
}

func (b *Backlog) lineLocked(function string) *line {
	if b.lines[function] == nil {
		b.lines[function] = &line{function: function}
	}
	return b.lines[function]
}

// ticketLocked returns a call's ticket. A new one is the last in its line.
func (b *Backlog) ticketLocked(l *line, id string) *ticket {
	t := b.tickets[id]
	if t == nil {
		t = &ticket{id: id, line: l}
		b.tickets[id], t.at = t, l.parked.PushBack(t)
	}
	return t
}

// parkLocked returns a call to the queue. One that was parked before keeps its place. first: it goes to the front.
func (b *Backlog) parkLocked(l *line, it *Item, first bool) {
	t := b.ticketLocked(l, it.Call.ID)
	if t.reply = it.msg.Reply(); first {
		l.parked.MoveToFront(t.at)
	}
	most := min(minPark+time.Duration(l.parked.Len())*parkStep, maxReturn)
	it.Postpone(most/10 + rand.N(most*9/10))
}

// refillLocked recalls parked calls as far as the window allows, and removes an empty line.
func (b *Backlog) refillLocked(l *line) {
	for e := l.recalled.Front(); e != nil; e = l.recalled.Front() {
		t := e.Value.(*ticket)
		if time.Since(t.recalledAt) < recallTimeout {
			break
		}
		b.removeLocked(t)
	}
	window, _ := b.window(l.function)
	for l.parked.Len() > 0 && l.active+l.recalled.Len() < window {
		t := l.parked.Remove(l.parked.Front()).(*ticket)
		t.at, t.recalledAt = l.recalled.PushBack(t), time.Now()
		// The client library acknowledges a message only once.
		if err := b.q.js.Conn().Publish(t.reply, []byte("-NAK")); err != nil {
			b.q.log.Debug("cannot recall a parked call; it returns after its delay", "id", t.id, "err", err)
		}
	}
	if l.active+l.parked.Len()+l.recalled.Len() == 0 {
		delete(b.lines, l.function)
	}
}

func (b *Backlog) removeLocked(t *ticket) {
	t.line.parked.Remove(t.at) // each list ignores an element of the other
	t.line.recalled.Remove(t.at)
	delete(b.tickets, t.id)
}

// Forget gives up the place of a call that will not run, for example because it was canceled.
func (b *Backlog) Forget(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if t := b.tickets[id]; t != nil {
		b.removeLocked(t)
	}
}

// Parked returns how many calls of "tenant/name" are parked.
func (b *Backlog) Parked(function string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l := b.lines[function]; l != nil {
		return l.parked.Len()
	}
	return 0
}

// FunctionOf returns the function of a parked call, or "".
func (b *Backlog) FunctionOf(id string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if t := b.tickets[id]; t != nil {
		return t.line.function
	}
	return ""
}

// Postpone is Return without a back-off.
func (i *Item) Postpone(delay time.Duration) {
	if left := time.Duration(i.Call.BudgetMs)*time.Millisecond - time.Since(i.at); i.Call.BudgetMs > 0 && !i.Late {
		delay = min(delay, max(left, 0))
	}
	if err := i.msg.NakWithDelay(delay); err != nil {
		i.q.log.Debug("cannot return a call to the queue", "id", i.Call.ID, "err", err)
	}
}
