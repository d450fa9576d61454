// Package chaos kills, pauses, partitions and restarts the processes of a cluster under load, and compares what callers
// saw with what really ran. `make integration` runs a short form. `make chaos` injects all faults and writes a table.
// The package is in the highest layer, so nothing imports it.
package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// kind says what a call is promised.
type kind string

const (
	keyed kind = "keyed" // has an idempotency key, and its client retries it at another gateway
	plain kind = "plain" // sent once, unless the gateway says that it did not start
	async kind = "async" // accepted first; its record is read at the end
)

// variant says how a call reaches its function.
type variant string

const (
	direct   variant = ""
	large    variant = "large"    // its payload travels through the object store
	nested   variant = "nested"   // another function passes it on
	streamed variant = "streamed" // a web server streams its response
)

// call is what a caller saw of one call.
type call struct {
	kind       kind
	key        string // names the call in the ledger; also its idempotency key, if it is keyed
	zone       string
	gateway    string // the scheduler that got it first
	variant    variant
	began      time.Time
	took       time.Duration // of an asynchronous call: until it was accepted
	work       time.Duration // how long its function runs
	accepted   bool          // an asynchronous call was accepted
	recorded   bool          // an asynchronous call has a final record, of a success or of a failure
	result     string        // the function returns the key
	err        error         // nil: it succeeded
	uncoded    bool          // the error has no code
	notStarted bool          // the error says that no part of the call ran
}

// run is an execution, as the function itself recorded it.
type run struct {
	key, node    string
	began, ended time.Time // ended is zero if the execution was interrupted
}

// event is a step of a fault injection that callers may notice.
type event struct {
	what string
	zone string // that the fault concerns; "" for all
	node string // that was lost with its executions, if any
	cut  bool   // the zone lost its link to the others
	at   time.Time
	// silence is how long the node's packets were dropped. Unlike a killed node, it still starts what it has received.
	silence time.Duration
}

// verdict summarizes the outcomes of the calls.
type verdict struct {
	keyed, late   int // calls with a key in zones with a fault; those that failed or missed their deadline
	other, failed int // plain and asynchronous calls there; those that got an error
	away, harmed  int // all calls in other zones; those that got an error
	async         int // accepted asynchronous calls
	events        int
	pause         []time.Duration // latencies, without the run, of calls that began right after an event: see soon
	quiet, near   []time.Duration // latencies in other zones: far from all events, and near one
	broken        []string        // violated guarantees
	errors        []string        // errors that callers got
	twice, lost   int             // calls that ran twice; accepted calls without a result
	forwarded     int             // calls that ran in another zone than their own
	remote        []time.Duration // latencies, without the run, of the synchronous ones that succeeded
}

const (
	// soon: a call that begins so soon after a fault waits for the whole failover.
	soon = 100 * time.Millisecond
	// near is how long after an event another zone could notice it.
	near = 3 * time.Second
	// reported: a completion that is older than this has reached the leader.
	reported = time.Second
)

// judge compares what callers saw with what ran. Each keyed and each asynchronous call runs once. A plain call runs at
// most once, and not at all if its error says so. A result belongs to its call.
//
// What a killed node ran may run again, and so may what another zone ran when the link to it was cut.
func judge(calls []call, runs []run, events []event) *verdict {
	v := &verdict{events: len(events)}
	ran := map[string][]run{}
	for _, r := range runs {
		ran[r.key] = append(ran[r.key], r)
	}
	nodeWasLost := slices.ContainsFunc(events, func(e event) bool { return e.node != "" })
	for i := range calls {
		c := &calls[i]
		if len(events) == 0 || c.began.Add(c.took).After(events[0].at) { // earlier errors have other causes
			v.count(c, events)
		}
		v.measure(c, events)
		broken := func(format string, args ...any) {
			v.broken = append(v.broken, fmt.Sprintf(
				"%s call %s %s; %s", c.kind, c.key, fmt.Sprintf(format, args...), timeline(c, ran[c.key], events),
			))
		}
		n := len(ran[c.key])
		if slices.ContainsFunc(ran[c.key], func(r run) bool { return !r.in(c.zone) }) {
			v.forwarded++
			if c.kind != async && c.err == nil {
				v.remote = append(v.remote, c.took-c.work)
			}
		}
		extra := n - 1 - c.retriedCallers(ran[c.key+"/caller"], events)
		if extra > 0 && slices.ContainsFunc(ran[c.key][:n-1], func(r run) bool { return !c.mayRunAgain(&r, events) }) {
			v.twice++
			broken("ran %d times", n)
		}
		switch {
		case c.kind == async && c.accepted && c.err != nil && !c.recorded:
			v.lost++
			broken("was accepted and lost: %v", c.err)
		case c.recorded && c.err != nil && (!nodeWasLost || !c.nestedCallFailed()):
			broken("was accepted and failed: %v", c.err)
		case c.err == nil && n == 0 && (c.kind != async || c.accepted):
			broken("succeeded but never ran")
		case c.err == nil && c.result != c.key && (c.kind != async || c.accepted):
			broken("got the result %q", c.result)
		case c.uncoded:
			broken("got an error without a code: %v", c.err)
		case c.notStarted && n > 0:
			broken("ran, but its caller was told that it did not: %v", c.err)
		}
		if c.err != nil {
			v.errors = append(v.errors, fmt.Sprintf("%s call %s: %v; %s", c.kind, c.key, c.err, timeline(c, ran[c.key], events)))
		}
	}
	return v
}

// timeline says when a call was made and when it ran, in seconds after the latest fault before the call, or before the
// first one. With it, the logs of the daemons show what happened.
func timeline(c *call, runs []run, events []event) string {
	var from event
	for i, e := range events {
		if i == 0 || !e.at.After(c.began.Add(c.took)) {
			from = e
		}
	}
	if len(events) == 0 {
		from = event{what: "its call", at: c.began}
	}
	after := func(t time.Time) string {
		if t.IsZero() {
			return "interrupted"
		}
		return fmt.Sprintf("%.3f", t.Sub(from.at).Seconds())
	}
	var s strings.Builder
	fmt.Fprintf(&s,
		"seconds after %s at %s: called %s, returned %s", from.what, from.at.UTC().Format("15:04:05.000"), after(c.began),
		after(c.began.Add(c.took)),
	)
	for _, r := range runs {
		fmt.Fprintf(&s, ", ran on %s from %s to %s", r.node, after(r.began), after(r.ended))
	}
	return s.String()
}

// retriedCallers counts the executions of a nested call's calling function that were rightly followed by another one.
// Each execution makes a new nested call.
func (c *call) retriedCallers(callers []run, events []event) (n int) {
	for i := range len(callers) - 1 {
		if c.mayRunAgain(&callers[i], events) {
			n++
		}
	}
	return n
}

// nestedCallFailed reports whether the calling function ran, and returned the 503 of its nested call as its own error.
// A nested call has no key, so it fails with its node. By default, a function error is final for an asynchronous call.
func (c *call) nestedCallFailed() bool {
	return c.variant == nested && c.err != nil && strings.Contains(c.err.Error(), "nested call: 503")
}

// mayRunAgain reports whether the call may have another run after r.
func (c *call) mayRunAgain(r *run, events []event) bool {
	unreported := slices.ContainsFunc(events, func(e event) bool { return r.diedWith(&e) || r.cutOffBy(&e, c) })
	return c.kind != plain && unreported
}

// in reports whether an execution was on a node of the zone.
func (r *run) in(zone string) bool { return strings.HasPrefix(r.node, zone+"-") }

// cutOffBy reports whether an execution of a forwarded call was under way when either zone lost its link.
func (r *run) cutOffBy(e *event, c *call) bool {
	acrossTheLink := (e.zone == c.zone) != r.in(e.zone) // exactly one end is in that zone
	underWay := r.began.Before(e.at.Add(reported)) && r.ended.After(e.at.Add(-reported))
	return e.cut && acrossTheLink && underWay
}

// diedWith reports whether an execution ended with its node, or too shortly before to have been reported.
func (r *run) diedWith(e *event) bool {
	return e.node != "" && e.node == r.node && r.began.Before(e.at.Add(e.silence)) &&
		(r.ended.IsZero() || r.ended.After(e.at.Add(-reported)))
}

func (v *verdict) count(c *call, events []event) {
	if c.kind == async && c.accepted {
		v.async++
	}
	failed := 0
	if c.err != nil {
		failed = 1
	}
	switch {
	case !slices.ContainsFunc(events, func(e event) bool { return e.concerns(c) }):
		v.away, v.harmed = v.away+1, v.harmed+failed
	case c.kind == keyed:
		v.keyed, v.late = v.keyed+1, v.late+failed
	default:
		v.other, v.failed = v.other+1, v.failed+failed
	}
}

func (e *event) concerns(c *call) bool { return e.zone == "" || e.zone == c.zone }

// measure adds the latency of a keyed call, without its run, to those that it belongs to.
func (v *verdict) measure(c *call, events []event) {
	if c.kind != keyed {
		return
	}
	isNear, concerned := false, false
	for _, e := range events {
		since := c.began.Sub(e.at)
		if since < 0 || since >= near {
			continue
		}
		isNear = true
		if e.concerns(c) {
			concerned = true
			if since < soon {
				v.pause = append(v.pause, c.took-c.work)
				return
			}
		}
	}
	switch {
	case !isNear:
		v.quiet = append(v.quiet, c.took-c.work)
	case !concerned:
		v.near = append(v.near, c.took-c.work)
	}
}

// quantile returns the q-quantile by nearest rank, or 0 without samples.
func quantile(of []time.Duration, q float64) time.Duration {
	if len(of) == 0 {
		return 0
	}
	sorted := slices.SortedFunc(slices.Values(of), cmp.Compare[time.Duration])
	return sorted[min(int(q*float64(len(sorted))), len(sorted)-1)]
}
