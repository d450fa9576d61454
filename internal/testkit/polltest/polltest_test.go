package polltest

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// recorder is a test that only records its failure.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatal(args ...any) { r.failure = fmt.Sprint(args...) }

func TestUntil(t *testing.T) {
	for after, want := range map[time.Duration]string{
		0: "", time.Second: "", Timeout: "", 2 * Timeout: "timeout after 3m0s: ready: the condition is false",
	} {
		synctest.Test(t, func(t *testing.T) {
			r, began := &recorder{TB: t}, time.Now()
			Until(r, "ready", func() bool { return time.Since(began) >= after })
			late := time.Since(began) - min(after, Timeout)
			if r.failure != want || late < 0 || late > min(after, maxPause) {
				t.Errorf("true after %v: returned %v late with the failure %q, want %q", after, late, r.failure, want)
			}
		})
	}
}

func TestWaitReturnsTheLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last error
		attempts := 0
		err := Poller{Timeout: 3 * time.Second, Interval: time.Second}.Wait("ready", func() error {
			attempts++
			last = fmt.Errorf("attempt %d", attempts)
			return last
		})
		if !errors.Is(err, last) || err.Error() != "timeout after 3s: ready: attempt 4" {
			t.Error(err)
		}
	})
}
