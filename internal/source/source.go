// Package source decides how the messages of one source reach its function: batches, retries, dead letters, and what
// is committed. It is a plain state machine without goroutines, clock or I/O. Package sourced is its shell, and the
// failover simulation drives it too. DESIGN.md has the rules. Core is not safe for concurrent use.
package source

import (
	"cmp"
	"math"
	"time"

	"github.com/rubato-faas/rubato/internal/broker"
)

const (
	// Lanes limits a source's concurrent calls. It is the number of bits in a LaneSet.
	Lanes = 64
	// AllLanes has every lane.
	AllLanes LaneSet = math.MaxUint64
	// entryBytes is the memory of a buffered message besides its key and data.
	entryBytes = 256
)

// Config of one source.
type Config struct {
	// BatchSize limits the records of a batch, and BatchBytes the sum of their Data. A larger record is sent alone.
	BatchSize, BatchBytes int
	// BufferBytes is the size of unfinished messages at which fetching stops. One fetch can exceed it.
	BufferBytes int
	// RetryFor is the sum of the delays between a message's attempts, after which it can become a dead letter.
	RetryFor time.Duration
	// CommitInterval is the least time between two commits, or 0 for the default.
	CommitInterval time.Duration
}

// Counters count since New.
type Counters struct{ Delivered, FailedCalls, DeadLetters uint64 }

// Core has the messages of one broker.Consumer from their fetch to their commit. All lanes are held until EvRelease.
type Core struct {
	cfg      Config
	now      time.Time // of the current Step
	paused   bool
	draining bool
	fetching bool
	behind   bool // as of the last fetch
	counters Counters
	// The messages that are neither finished nor dropped.
	buffered, bufferedBytes int

	lanes     [Lanes]lane
	released  LaneSet
	turn      int // the lane that gets the next call, if not all can
	unordered int // the lane of the last record without a key
	running   int
	calls     uint64 // started so far
	succeeded uint64 // the highest Batch.number with a handled message

	parked    map[string]*parkedKey // by Record.Key
	failing   int                   // parked keys, also those of records without one
	stuck     int                   // see Status
	skipped   int
	keys      keyHistory
	window    window
	batchSize batchSize
	outage    outage
	throttle  throttle
	letters   letters
	commits   commits
}

// New returns a Core without messages.
func New(cfg Config) *Core {
	return &Core{
		cfg: cfg, parked: map[string]*parkedKey{}, throttle: throttle{window: Lanes},
		keys:   keyHistory{broken: map[string]int{}, healthy: map[string]bool{}},
		window: window{size: firstWindow, limit: Lanes}, batchSize: batchSize{now: cfg.BatchSize, limit: cfg.BatchSize},
		commits: commits{byName: map[broker.Partition]*partition{},
			interval: cmp.Or(cfg.CommitInterval, commitInterval)},
	}
}

// Step handles an event, and appends the resulting actions to out.
func (c *Core) Step(now time.Time, ev *Event, out []Action) []Action {
	c.window.advance(now.Sub(c.now), c.running)
	c.now = now
	switch ev.Kind {
	case EvFetched:
		c.fetching, c.behind = false, ev.Behind
		for i := range ev.Records {
			c.add(now, ev.Records[i])
		}
	case EvCalled:
		c.called(now, ev.Batch, &ev.Result)
	case EvStored:
		c.stored(now, ev.Letter, ev.Err)
	case EvCommitted:
		c.commits.completed(now, ev.Err)
	case EvRelease:
		c.released |= ev.Lanes
	case EvPause, EvResume:
		c.paused = ev.Kind == EvPause
	case EvDrain:
		c.drain()
	case EvSkip:
		if ev.Backlog {
			c.skip(skipBacklog)
		} else {
			c.skip(skipFirst)
		}
	case EvRevoke:
		c.revoke(ev.Partitions)
	case EvResize:
		c.cfg.BufferBytes = ev.BufferBytes
		c.window.limit = min(max(ev.MaxCalls, 1), Lanes)
	case EvTimer:
	}
	out = c.letters.start(now, out)
	out = c.startCalls(now, out)
	out = c.commits.start(now, out)
	if c.paused || c.draining {
		c.commits.hurry(now)
	} else if !c.fetching && !c.full() {
		c.fetching, out = true, append(out, Action{Kind: ActFetch})
	}
	return out
}

func (c *Core) full() bool { return c.bufferedBytes >= c.cfg.BufferBytes }

// Until returns the time until the core needs an EvTimer, at most limit. Call it with the time of the last Step.
func (c *Core) Until(now time.Time, limit time.Duration) time.Duration {
	consider := func(at time.Time) {
		if at.After(now) {
			limit = min(limit, at.Sub(now))
		}
	}
	consider(c.outage.retryAt)
	consider(c.outage.untriedAt)
	consider(now.Add(c.window.untilStalled(c.running)))
	consider(c.throttle.retryAt)
	consider(c.letters.retryAt)
	if c.commits.changed {
		consider(c.commits.nextAt)
	}
	for i := range c.lanes {
		if waiting := c.lanes[i].retries; len(waiting) > 0 {
			consider(waiting[0].retryAt)
		}
		if c.fills(now, &c.lanes[i]) {
			consider(c.lanes[i].fillUntil)
		}
	}
	return limit
}

// entry is a buffered record.
type entry struct {
	Record
	lane      *lane
	partition *partition
	// prev and next link the partition's unfinished entries.
	prev, next *entry
	// arrivedAt is the number of the last call that started before its fetch.
	arrivedAt uint64
	// suspectedAt is 0, or the number of the first call that started after a call with this entry had failed. The
	// success of an earlier call says nothing: an outage may have begun since.
	suspectedAt uint64
}

func (e *entry) bytes() int { return entryBytes + len(e.Key) + len(e.Data) }

func (c *Core) add(now time.Time, r Record) {
	p := c.commits.partition(r.Partition)
	if p.revoked || c.draining {
		return
	}
	e := &entry{Record: r, partition: p, arrivedAt: c.calls}
	p.push(e)
	c.buffered, c.bufferedBytes = c.buffered+1, c.bufferedBytes+e.bytes()
	if r.TooLarge != "" {
		c.letters.waiting = append(c.letters.waiting, tooLarge(e))
		return
	}
	if e.lane = c.laneOf(r.Key); len(e.lane.queue) == 0 {
		e.lane.fillUntil = now.Add(fillTimeout)
	}
	e.lane.queue = append(e.lane.queue, e)
}

// finish lets the partition's position pass an entry that is handled, or stored as a dead letter.
func (c *Core) finish(e *entry) {
	c.commits.changed = e.partition.remove(e) || c.commits.changed
	c.forget(e)
}

func (c *Core) forget(e *entry) {
	c.buffered, c.bufferedBytes = c.buffered-1, c.bufferedBytes-e.bytes()
}

// Status describes a Core.
type Status struct {
	Counters
	// Buffered is the number of unfinished messages.
	Buffered int
	// FailingKeys have a message that has failed alone. For StuckKeys it has failed for some seconds, and no other
	// message has succeeded since.
	FailingKeys, StuckKeys int
	// Stopped means that the messages of failing keys fill the buffer.
	Stopped bool
	// Running is the number of calls, and Skipped that of the messages that all EvSkip have selected.
	Running, Skipped int
	// Outage means that the function seems to fail for every message.
	Outage bool
	// RejectedSince is when the zone began to reject all calls, or zero.
	RejectedSince time.Time
	// LetterErr says why a dead letter cannot be stored, and CommitErr why the last commit has failed.
	LetterErr, CommitErr error
}

// Status returns the current state.
func (c *Core) Status() Status {
	return Status{
		Counters: c.counters, Buffered: c.buffered, FailingKeys: c.failing, StuckKeys: c.stuck,
		Stopped: c.stopped(), Running: c.running, Skipped: c.skipped,
		Outage: c.outage.active(), RejectedSince: c.throttle.since, LetterErr: c.letters.err, CommitErr: c.commits.err,
	}
}

func (c *Core) stopped() bool {
	for i := range c.lanes {
		l := &c.lanes[i]
		if len(l.queue)+len(l.again) > 0 || l.running != nil && l.running.retry == nil {
			return false
		}
	}
	return c.full() && c.failing > 0 && c.letters.storing == 0
}

// backoff returns first, doubled n times, and at most limit.
func backoff(first, limit time.Duration, n int) time.Duration { return min(first<<min(n, 20), limit) }
