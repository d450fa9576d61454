//go:build integration

package chaos

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/client"
)

// load calls the function through all gateways of a cluster, and remembers what became of each call.
type load struct {
	c        *cluster
	began    time.Time
	round    string        // distinguishes the keys of successive loads in one cluster
	every    time.Duration // between two calls of a zone
	deadline atomic.Int64  // of new calls with a key, in ns
	heavy    atomic.Int64  // see overload

	mu     sync.Mutex
	calls  []call
	events []event
	stop   context.CancelFunc
	wg     sync.WaitGroup
}

// maxOpen limits the calls of one zone that wait at once. A slow machine makes fewer calls, not more errors.
const maxOpen = 400

// patience is how long a client waits for a gateway before it also asks the next one.
const patience = 500 * time.Millisecond

// overload gives all new calls of the first zone this run time. 0 restores the usual ones.
func (l *load) overload(work time.Duration) { l.heavy.Store(int64(work)) }

func startLoad(c *cluster, every, deadline time.Duration) *load {
	ctx, cancel := context.WithCancel(context.Background())
	c.loads++
	l := &load{c: c, began: time.Now(), every: every, stop: cancel}
	if c.loads > 1 {
		l.round = fmt.Sprint(c.loads, "-")
	}
	l.deadline.Store(int64(deadline))
	if c.full {
		l.overload(500 * time.Millisecond) // 40 calls a second then take 20 slots of its 16
	}
	for _, z := range c.zones {
		l.wg.Go(func() { l.zone(ctx, z) })
	}
	return l
}

// zone makes calls at a steady rate: six of ten have a key, three are plain, and one is asynchronous.
func (l *load) zone(ctx context.Context, z *zone) {
	tick := time.NewTicker(l.every)
	defer tick.Stop()
	open := make(chan struct{}, maxOpen)
	for n := 0; ; n++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		select {
		case open <- struct{}{}:
		default:
			continue
		}
		c := call{kind: keyed, key: fmt.Sprintf("%s-%s%d", z.name, l.round, n), zone: z.name}
		switch n % 10 {
		case 2, 5, 8:
			c.kind = plain
		case 9:
			c.kind = async
		}
		switch heavy := time.Duration(l.heavy.Load()); {
		case heavy > 0 && z == l.c.zones[0]:
			c.work = heavy
		case n%7 == 0: // so that calls are running at each fault
			c.work = 300 * time.Millisecond
		default:
			c.work = 5 * time.Millisecond
		}
		if l.c.day != nil {
			c.vary(n)
		}
		l.wg.Go(func() {
			defer func() { <-open }()
			l.call(z, &c, n)
			l.mu.Lock()
			defer l.mu.Unlock()
			l.calls = append(l.calls, c)
		})
	}
}

func (l *load) call(z *zone, c *call, n int) {
	inv := c.invocation(l.c.ledgerName(n))
	c.gateway = z.schedulers[n%len(z.schedulers)].name
	inv.Deadline = time.Duration(l.deadline.Load())
	c.began = time.Now()
	var body []byte
	switch c.kind {
	case keyed:
		inv.IdempotencyKey = c.key
		body, c.err = l.insist(z, n, inv)
	case plain:
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		inv.Deadline = 30 * time.Second
		if c.variant == streamed {
			body, c.err = z.stream(ctx, n, inv)
			break
		}
		var res *client.Result
		if res, c.err = z.at(n, len(z.gateways)).Invoke(ctx, inv); c.err == nil {
			body = res.Body
		}
	case async:
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		inv.Deadline = 0
		c.result, c.err = z.at(n, len(z.gateways)).InvokeAsync(ctx, inv) // the id, until the result is known
		c.accepted = c.err == nil
	}
	c.took = time.Since(c.began)
	c.judgeError()
	if c.kind != async && c.err == nil {
		c.err = json.Unmarshal(body, &c.result)
	}
}

// judgeError finds out what the error says. A broken connection has no code, but says that the call may have run.
func (c *call) judgeError() {
	if e, ok := errors.AsType[*client.Error](c.err); ok {
		c.notStarted, c.uncoded = e.NotStarted, e.Code == "" || e.Code == "internal"
	}
}

// insist calls with an idempotency key: at one gateway, and at the next one too if the first is silent for a while.
func (l *load) insist(z *zone, n int, inv client.Invocation) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), inv.Deadline)
	defer cancel()
	type answer struct {
		body []byte
		err  error
	}
	answers := make(chan answer, len(z.gateways))
	began := time.Now()
	ask := func(first int) {
		i := inv
		i.Deadline -= time.Since(began)
		res, err := z.at(first, len(z.gateways)).Invoke(ctx, i)
		if err != nil {
			answers <- answer{err: err}
			return
		}
		answers <- answer{body: res.Body}
	}
	asked := 1
	l.wg.Go(func() { ask(n) })
	silent := time.NewTimer(patience)
	defer silent.Stop()
	for {
		select {
		case a := <-answers:
			if asked--; a.err == nil || asked == 0 {
				return a.body, a.err
			}
		case <-silent.C:
			asked++
			l.wg.Go(func() { ask(n + 1) })
		}
	}
}

// mark remembers a moment in which callers may notice something.
func (l *load) mark(what, zone, node string) { l.record(event{what: what, zone: zone, node: node}) }

// record remembers an event that happens now.
func (l *load) record(e event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.at = time.Now()
	l.events = append(l.events, e)
}

// awaitResults waits until the asynchronous calls that were accepted so far have results. end reports those without.
func (l *load) awaitResults() {
	l.mu.Lock()
	calls := slices.Clone(l.calls)
	l.mu.Unlock()
	for _, c := range calls {
		if c.kind == async && c.accepted {
			l.result(&c)
		}
	}
}

// end stops the load, waits for every asynchronous call, and judges.
func (l *load) end() (*verdict, error) {
	l.stop()
	l.wg.Wait()
	for _, z := range l.c.zones {
		l.calls = slices.DeleteFunc(l.calls, func(c call) bool { return z.lost && c.zone == z.name })
	}
	for i := range l.calls {
		if c := &l.calls[i]; c.kind == async && c.accepted {
			l.result(c)
		}
	}
	runs, err := readLedger(l.c.ledger())
	if err != nil {
		return nil, err
	}
	v := judge(l.calls, runs, l.events)
	for _, z := range l.c.zones {
		if z.lost {
			continue
		}
		again, err := l.c.rewritten(z)
		if err != nil {
			return nil, err
		}
		if again > 0 {
			v.broken = append(v.broken, fmt.Sprintf("zone %s: %d final records were written twice", z.name, again))
		}
	}
	return v, nil
}

// rewritten returns how many final records of a zone have replaced others. The stream keeps the last one for each call.
func (c *cluster) rewritten(z *zone) (uint64, error) {
	auth := c.natsAuth
	if z.natsAuth != nil {
		auth = z.natsAuth
	}
	nc, err := nats.Connect(cmp.Or(z.nats, c.nats), auth...)
	if err != nil {
		return 0, err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	s, err := js.Stream(ctx, "KV_rb_records_"+z.name)
	if err != nil {
		return 0, err
	}
	state := s.CachedInfo().State
	return state.LastSeq - state.Msgs, nil
}

// result waits for the final record of an asynchronous call.
func (l *load) result(c *call) {
	id := c.result
	for _, z := range l.c.zones {
		if z.name != c.zone {
			continue
		}
		var failure error
		c.err = poller.Wait("ended", func() error {
			st, err := z.at(0, len(z.gateways)).Result(context.Background(), id)
			switch {
			case err != nil:
				return err
			case st.State != "done":
				return errors.New(st.State)
			}
			c.result = string(st.Result)
			if json.Unmarshal(st.Result, &c.result) != nil || st.Code != "" {
				failure = fmt.Errorf("%s %s %s", st.Code, st.Message, st.Result)
			}
			return nil
		})
		if c.err == nil {
			c.recorded = true
			c.err = failure
		}
	}
}

// readLedger reads what package ledger has written.
func readLedger(file string) ([]run, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	text = text[:bytes.LastIndexByte(text, '\n')+1] // a function may be writing the last line
	var runs []run
	open := map[string]int{} // by key and process
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		var what, key, home string
		var pid int
		var nano int64
		if _, err := fmt.Sscan(lines.Text(), &what, &key, &pid, &nano, &home); err != nil {
			return nil, fmt.Errorf("ledger: %q: %w", lines.Text(), err)
		}
		who := fmt.Sprint(key, pid)
		if what == "end" {
			runs[open[who]].ended = time.Unix(0, nano)
			continue
		}
		open[who] = len(runs)
		runs = append(runs, run{key: key, node: nodeOf(home), began: time.Unix(0, nano)})
	}
	return runs, nil
}

// nodeOf finds the node's name in the path of one of its sandboxes: .../rubato-chaos-123/NODE/...
func nodeOf(home string) string {
	_, rest, _ := strings.Cut(home, "/rubato-chaos-")
	parts := strings.Split(rest, "/")
	if len(parts) < 2 {
		return home
	}
	return parts[1]
}
