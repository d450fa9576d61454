package sim

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched"
)

const (
	maxAttempts = 10
	// firstBackoff limits the random pause before the first retry. It doubles with each further one.
	firstBackoff = 500 * time.Millisecond
)

// Visit is a generated call with its retries. Stats count each attempt as a call.
type Visit struct {
	Function int // index in Config.Functions
	Began    time.Duration
	Attempts int // so far

	number uint64
	call   api.Invocation // as it was before the zone got it
}

// hangUp disconnects the caller of a call, if that is still open. The call stays open until the zone completes it.
func (s *shard) hangUp(id string) {
	if i := s.calls.find(id); i >= 0 {
		s.deliver(&s.calls.slots[i], &wire.Response{ID: id, Code: api.CodeCanceled})
		s.step(&zonesched.Event{Kind: zonesched.EvCancel, ID: id, Reason: "its caller has left", Left: true})
	}
}

// deliver gives a caller the outcome of its attempt. Only the first outcome counts.
func (s *shard) deliver(c *caller, a *wire.Response) {
	if c.gone {
		return
	}
	c.gone = true
	if c.home < 0 && string(a.Result) == serverError {
		a = new(*a)
		a.Code = api.CodeFunction
	}
	if c.home >= 0 {
		a.Timing.FetchMs += c.copyMs
		s.net.sendResponse(c.home, a)
	} else if c.counted {
		s.calls.countResponse(c, a)
	}
	v, by := c.visit, c.by
	if v == nil {
		return
	}
	if a.Code != api.CodeOK && !v.call.Async && v.Attempts < s.cfg.Functions[c.fn].Attempts {
		_, jitter := noise(mix(s.cfg.Seed), noiseKey(c.id), 0)
		pause := retryAfter(a) + time.Duration(jitter*float64(firstBackoff<<(v.Attempts-1)))
		s.call(s.now+int64(pause), func() { s.attempt(v, new(v.call), by) })
		return
	}
	if s.onVisit != nil {
		s.onVisit(v, a.Code)
	}
	if by != noCaller {
		s.generator.receive(c, a)
	}
}
