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
	return &Letter{Record: &e.Record, Failure: Failure{Code: api.CodeTooLarge, Reason: e.TooLarge}, entry: e}
}

func (l *letters) start(now time.Time, out []Action) []Action {
	for len(l.waiting) > 0 && l.storing < maxStoring && !now.Before(l.retryAt) {
		next := l.waiting[0]
		l.waiting[0], l.waiting = nil, l.waiting[1:]
		l.storing++
		next.entry.partition.busy++
		out = append(out, Action{Kind: ActStore, Letter: next})
	}
	if len(l.waiting) == 0 && l.storing == 0 {
		l.err = nil
	}
	return out
}

func (c *Core) stored(now time.Time, l *Letter, err error) {
	c.letters.storing--
	l.entry.partition.busy--
	if c.letters.err = err; err != nil {
		c.letters.retryAt = now.Add(storeRetryDelay)
		if !c.dropRevoked(l) {
			c.letters.waiting = append(c.letters.waiting, l)
		}
		return
	}
	c.counters.DeadLetters++
	if c.finish(l.entry); l.parked != nil {
		c.unpark(l.parked)
	}
}

// dropRevoked forgets a letter whose message is no longer this consumer's.
func (c *Core) dropRevoked(l *Letter) (dropped bool) {
	if !l.entry.partition.revoked {
		return false
	}
	if c.forget(l.entry); l.parked != nil {
		c.unpark(l.parked)
	}
	return true
}
