package source

import (
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// maxStoring limits the dead letters that are being stored. Further ones wait.
	maxStoring = 8
	// storeRetryDelay is the time after a dead letter could not be stored.
	storeRetryDelay = 2 * time.Second
)

// letters are the dead letters that are not stored yet. While that fails, no call starts.
type letters struct {
	waiting []*Letter
	storing int
	err     error
	retryAt time.Time
}

func tooLarge(e *entry) *Letter {
	l := &Letter{Code: api.CodeTooLarge, Reason: e.TooLarge}
	l.add(e)
	return l
}

func (l *Letter) add(e *entry) {
	l.Records = append(l.Records, &e.Record)
	l.entries = append(l.entries, e)
	l.bytes += len(e.Data)
}

func (l *Letter) partition() *partition { return l.entries[0].partition }

// giveUp makes a dead letter of a key's first message, and perhaps of its backlog.
func (c *Core) giveUp(k *parkedKey) {
	c.setStuck(k, false)
	c.keys.gaveUp(k.first.Key)
	c.newLetter(k, k.attempts).add(k.first)
	switch {
	case k.skip == skipBacklog:
		c.shed(k, 0)
	case c.sheds(k):
		k.shedding = true
		c.shed(k, c.cfg.BatchSize)
	}
}

// shed makes dead letters of all but the newest messages behind a key's first. Each letter is a batch that the function
// could have got, so that it can be resent.
func (c *Core) shed(k *parkedKey, keep int) {
	var l *Letter
	for len(k.behind) > keep {
		e := k.pop()
		if e.partition.revoked {
			c.forget(e)
			continue
		}
		if l == nil || l.partition() != e.partition || len(l.entries) == c.cfg.BatchSize ||
			l.bytes+len(e.Data) > c.cfg.BatchBytes {
			l = c.newLetter(k, 0)
		}
		l.add(e)
	}
}

func (c *Core) newLetter(k *parkedKey, attempts int) *Letter {
	l := &Letter{Attempts: attempts, Failure: k.failure, parked: k}
	k.letters++
	c.letters.waiting = append(c.letters.waiting, l)
	return l
}

// letterDone lets a key continue after its last dead letter. Its next message runs alone.
func (c *Core) letterDone(k *parkedKey) {
	if k == nil {
		return
	}
	k.letters--
	switch {
	case k.letters > 0:
	case len(k.behind) == 0:
		c.unpark(k)
	default:
		next := k.pop()
		*k = parkedKey{first: next, behind: k.behind, behindBytes: k.behindBytes, failure: k.failure,
			shedding: k.shedding}
		c.schedule(k, c.now)
	}
}
func (l *letters) start(now time.Time, out []Action) []Action {
	for len(l.waiting) > 0 && l.storing < maxStoring && !now.Before(l.retryAt) {
		next := l.waiting[0]
		l.waiting[0], l.waiting = nil, l.waiting[1:]
		l.storing++
		next.partition().busy++
		out = append(out, Action{Kind: ActStore, Letter: next})
	}
	if len(l.waiting) == 0 && l.storing == 0 {
		l.err = nil
	}
	return out
}

func (c *Core) stored(now time.Time, l *Letter, err error) {
	c.letters.storing--
	l.partition().busy--
	if c.letters.err = err; err != nil {
		c.letters.retryAt = now.Add(storeRetryDelay)
		if !c.dropRevoked(l) {
			c.letters.waiting = append(c.letters.waiting, l)
		}
		return
	}
	for _, e := range l.entries {
		c.counters.DeadLetters++
		c.finish(e)
	}
	c.letterDone(l.parked)
}

// dropRevoked forgets a letter whose message is no longer this consumer's.
func (c *Core) dropRevoked(l *Letter) (dropped bool) {
	if !l.partition().revoked {
		return false
	}
	for _, e := range l.entries {
		c.forget(e)
	}
	c.letterDone(l.parked)
	return true
}
