// Package polltest waits in tests for a state that no event announces, such as that of another process or of a real
// server. Checks run on the caller's goroutine, so they may fail the test. It also works in a synctest bubble.
package polltest

import (
	"cmp"
	"errors"
	"fmt"
	"testing"
	"time"
)

// Timeout is much longer than anything takes on a busy machine. Only a test that fails waits that long.
const Timeout = 3 * time.Minute

// By default, the pause between two checks is a tenth of the time so far, within these bounds. So a short wait is over
// soon, and a long one takes little CPU time.
const (
	minPause = 2 * time.Millisecond
	maxPause = 50 * time.Millisecond
)

var errFalse = errors.New("the condition is false")

// Until polls until ok returns true. After Timeout, it fails the test. what names the state that it waits for.
func Until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	NoError(t, what, func() error {
		if !ok() {
			return errFalse
		}
		return nil
	})
}

// NoError polls until check returns nil. After Timeout, it fails the test with the last error.
func NoError(t testing.TB, what string, check func() error) {
	t.Helper()
	Poller{}.NoError(t, what, check)
}

// Poller polls with other settings than the defaults, which its zero value has.
type Poller struct {
	Timeout  time.Duration
	Interval time.Duration // a fixed pause, for checks that are expensive
}

// NoError is like the function NoError.
func (p Poller) NoError(t testing.TB, what string, check func() error) {
	t.Helper()
	if err := p.Wait(what, check); err != nil {
		t.Fatal(err)
	}
}

// Wait is NoError for callers that must not fail the test, such as other goroutines. Its error wraps the last one.
func (p Poller) Wait(what string, check func() error) error {
	timeout := cmp.Or(p.Timeout, Timeout)
	for began := time.Now(); ; {
		elapsed := time.Since(began) // before the check, so that a stalled process gets one more attempt
		err := check()
		if err == nil {
			return nil
		}
		if elapsed >= timeout {
			return fmt.Errorf("timeout after %v: %s: %w", timeout, what, err)
		}
		<-time.After(cmp.Or(p.Interval, min(max(elapsed/10, minPause), maxPause)))
	}
}
