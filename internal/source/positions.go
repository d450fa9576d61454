package source

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/internal/broker"
)

const (
	// commitInterval is the default of Config.CommitInterval. What has finished within it repeats after a failover.
	commitInterval = 100 * time.Millisecond
	// commitRetryDelay is the time after a commit that has failed.
	commitRetryDelay = time.Second
)

// partition knows which of its fetched messages are unfinished. Offsets can have gaps, so it never counts them.
type partition struct {
	broker.Partition
	first, last      *entry // unfinished, in the order of their offsets
	end              int64  // the offset after the last fetched message
	called           int64  // the offset after the last message that was in a call
	committed        int64  // at first, the offset of the first fetched message
	busy             int    // entries in running calls, or being stored
	revoked, fetched bool
}

func (p *partition) push(e *entry) {
	if !p.fetched {
		p.fetched, p.committed = true, e.Offset
	}
	if e.prev = p.last; p.last == nil {
		p.first = e
	} else {
		p.last.next = e
	}
	p.last, p.end = e, e.Offset+1
}

// remove reports whether the position has advanced.
func (p *partition) remove(e *entry) (advanced bool) {
	if advanced = e.prev == nil; advanced {
		p.first = e.next
	} else {
		e.prev.next = e.next
	}
	if e.next == nil {
		p.last = e.prev
	} else {
		e.next.prev = e.prev
	}
	e.prev, e.next = nil, nil
	return advanced
}

// position returns the offset below which all fetched messages are finished.
func (p *partition) position() int64 {
	if p.first != nil {
		return p.first.Offset
	}
	return p.end
}

// commits decides when positions are committed.
type commits struct {
	all     []*partition
	byName  map[broker.Partition]*partition
	changed bool // a position may be ahead of its commit
	running []broker.Position
	// interval is the least time between two commits.
	interval time.Duration
	nextAt   time.Time
	err      error
}

func (c *commits) partition(name broker.Partition) *partition {
	p := c.byName[name]
	if p == nil {
		p = &partition{Partition: name}
		c.byName[name], c.all = p, append(c.all, p)
	}
	return p
}

func (c *commits) start(now time.Time, out []Action) []Action {
	if !c.changed || c.running != nil || now.Before(c.nextAt) {
		return out
	}
	c.changed = false
	for _, p := range c.all {
		if !p.revoked && p.position() > p.committed {
			c.running = append(c.running, broker.Position{Partition: p.Partition, Next: p.position()})
		}
	}
	if c.running == nil {
		c.err = nil
		return out
	}
	c.nextAt = now.Add(c.interval)
	return append(out, Action{Kind: ActCommit, Positions: c.running})
}

// hurry lets the next commit start soon, whatever the interval is: a consumer that stops has little time.
func (c *commits) hurry(now time.Time) {
	if soon := now.Add(commitInterval); c.err == nil && c.nextAt.After(soon) {
		c.nextAt = soon
	}
}

func (c *commits) completed(now time.Time, err error) {
	if c.err = err; err != nil {
		c.changed, c.nextAt = true, now.Add(commitRetryDelay)
	} else {
		for _, at := range c.running {
			if p := c.byName[at.Partition]; p != nil {
				p.committed = at.Next
			}
		}
	}
	c.running = nil
}

// Positions returns what is not committed of revoked partitions. They are settled, and ready for their last commit,
// when no call, dead letter or commit of them is in progress.
func (c *Core) Positions(of []broker.Partition) (positions []broker.Position, settled bool) {
	settled = c.commits.running == nil
	for _, name := range of {
		p := c.commits.partition(name)
		if settled = settled && p.busy == 0; p.position() > p.committed {
			positions = append(positions, broker.Position{Partition: name, Next: p.position()})
		}
	}
	return positions, settled
}

// Idle reports whether only a fetch is in progress, and what has finished is committed, unless that has failed.
func (c *Core) Idle() bool {
	return c.running == 0 && c.letters.storing == 0 && c.commits.running == nil &&
		(!c.commits.changed || c.commits.err != nil)
}

// drain leaves the entries that it drops unfinished.
func (c *Core) drain() {
	c.draining = true
	for i := range c.lanes {
		c.lanes[i].queue = slices.DeleteFunc(c.lanes[i].queue, func(e *entry) bool {
			later := e.Offset >= e.partition.called
			if later {
				c.forget(e)
			}
			return later
		})
	}
}

func (c *Core) revoke(names []broker.Partition) {
	// What was revoked earlier has had its last commit. Only its name stays, to ignore late messages.
	c.commits.all = slices.DeleteFunc(c.commits.all, func(p *partition) bool {
		if p.revoked {
			c.commits.byName[p.Partition] = &partition{Partition: p.Partition, revoked: true}
		}
		return p.revoked
	})
	for _, name := range names {
		c.commits.partition(name).revoked = true
	}
	c.letters.waiting = slices.DeleteFunc(c.letters.waiting, c.dropRevoked)
	for i := range c.lanes {
		l := &c.lanes[i]
		waiting := l.retries
		l.queue, l.retries = c.withoutRevoked(l.queue), nil
		for k := range l.again {
			l.again[k] = c.withoutRevoked(l.again[k])
		}
		for _, k := range waiting {
			kept := c.withoutRevoked(k.behind)
			k.behind, k.behindBytes = nil, 0
			for _, e := range kept {
				k.hold(e)
			}
			c.schedule(k, k.retryAt)
		}
	}
}

// withoutRevoked drops the entries of revoked partitions from a list. They stay unfinished.
func (c *Core) withoutRevoked(entries []*entry) []*entry {
	return slices.DeleteFunc(entries, func(e *entry) bool {
		if e.partition.revoked {
			c.forget(e)
		}
		return e.partition.revoked
	})
}
