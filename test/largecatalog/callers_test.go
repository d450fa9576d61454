//go:build largecatalog

package largecatalog

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	callInterval = 50 * time.Millisecond
	// One call in firstCallShare goes to a function that was never called, as long as the catalog has one.
	firstCallShare = 15
	// busyTenants is how many tenants get the other calls, each for four functions.
	busyTenants = 3
)

// callers make calls in an open loop: a slow call does not delay the next one.
type callers struct {
	cluster *cluster
	url     atomic.Pointer[string]
	stop    func()
	// nested is read-locked by each call that makes a nested call. While it is locked, there are none.
	nested sync.RWMutex

	mu       sync.Mutex
	calls    []*call
	reported int // the number of calls that check has seen
}

type call struct {
	due     time.Time
	isFirst bool
	done    chan struct{}
	// These are set when done is closed.
	latency time.Duration
	err     error
}

// busyFunction returns the i-th of a sequence with history, nested calls and secrets.
func (p *provider) busyFunction(i int) function {
	return function{p.someTenant(i / 4 % busyTenants), i % 4}
}

// idleFunction returns the i-th of the other functions. It repeats them only after it has returned all.
func (p *provider) idleFunction(i int) function {
	tenants := p.tenants() - busyTenants
	tenant, round := i%tenants, i/tenants
	return function{p.someTenant(busyTenants + tenant), (tenant + round) % changing}
}

// startCallers warms the busy functions, and then calls at the standby's gateway until stop.
func (c *cluster) startCallers() *callers {
	for i := range 4 * busyTenants {
		must(c.t, c.call(c.url(c.standby), c.busyFunction(i)))
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	var tasks sync.WaitGroup
	s := &callers{cluster: c}
	s.stop = func() {
		cancel()
		tasks.Wait()
	}
	c.t.Cleanup(s.stop)
	s.use(c.standby)
	tasks.Go(func() {
		started := time.Now()
		for i := 0; ; i++ {
			next := &call{due: started.Add(time.Duration(i) * callInterval), done: make(chan struct{})}
			select {
			case <-time.After(time.Until(next.due)):
			case <-ctx.Done():
				return
			}
			f := c.busyFunction(i)
			next.isFirst = i%firstCallShare == 0
			if next.isFirst {
				f = c.idleFunction(i / firstCallShare)
			}
			s.mu.Lock()
			s.calls = append(s.calls, next)
			s.mu.Unlock()
			tasks.Go(func() { s.send(next, f) })
		}
	})
	return s
}

func (s *callers) send(next *call, f function) {
	defer close(next.done)
	if f.isCaller() {
		allowed := s.nested.TryRLock()
		if allowed {
			defer s.nested.RUnlock()
		} else {
			f = f.callee()
		}
	}
	next.err = s.cluster.call(*s.url.Load(), f)
	next.latency = time.Since(next.due)
}

// use sends further calls to a gateway.
func (s *callers) use(gateway string) { s.url.Store(new(s.cluster.url(gateway))) }

// continueFor returns when the callers have made the calls of this much more time.
func (s *callers) continueFor(d time.Duration) {
	end := time.Now().Add(d)
	s.cluster.see("the callers continue", func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.calls) == 0 || s.calls[len(s.calls)-1].due.Before(end) {
			return errNotYet
		}
		return nil
	})
}

// latencies are those of some calls.
type latencies struct{ all, first []time.Duration }

// check waits for the calls that have begun since the last check, and fails the test if one of them has failed.
func (s *callers) check() (out latencies) {
	t := s.cluster.t
	t.Helper()
	s.mu.Lock()
	calls := s.calls[s.reported:]
	s.reported = len(s.calls)
	s.mu.Unlock()
	failed := 0
	for _, call := range calls {
		<-call.done
		out.all = append(out.all, call.latency)
		if call.isFirst {
			out.first = append(out.first, call.latency)
		}
		if call.err == nil {
			continue
		}
		failed++
		if failed <= 5 {
			t.Logf("at %s, after %v: %v", call.due.Format("15:04:05.000"), call.latency, call.err)
		}
	}
	if failed > 0 {
		t.Errorf("%d of %d calls have failed", failed, len(calls))
	}
	return out
}
