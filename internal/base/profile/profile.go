// Package profile captures pprof profiles of this process, for "go tool pprof". Each daemon uses it to serve operators.
// It is safe for concurrent use.
package profile

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// MaxSeconds limits a recording. NATS lets nodes and coordinators reply to a request for two minutes.
const MaxSeconds = 100

// Kinds are the profiles. Those that are Recorded come first.
func Kinds() []string {
	return []string{"cpu", "block", "mutex", "heap", "allocs", "goroutine", "goroutineleak"}
}

// Recorded reports whether a profile is recorded over time. The others are snapshots.
func Recorded(kind string) bool { return kind == "cpu" || kind == "block" || kind == "mutex" }

// Check returns an error unless Take can capture such a profile.
func Check(kind string, seconds int) error {
	if !slices.Contains(Kinds(), kind) {
		return fmt.Errorf("%w: profile %.80q: want %s", api.ErrInvalid, kind, strings.Join(Kinds(), ", "))
	}
	if seconds < 1 || seconds > MaxSeconds {
		return fmt.Errorf("%w: a profile of %d seconds: want 1-%d", api.ErrInvalid, seconds, MaxSeconds)
	}
	return nil
}

// recording is held while the process records. Go has one set of switches for that.
var recording sync.Mutex

// Take returns a profile. Those of block and mutex include earlier recordings.
func Take(ctx context.Context, kind string, seconds int) ([]byte, error) {
	if err := Check(kind, seconds); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	if Recorded(kind) {
		if err := record(ctx, kind, time.Duration(seconds)*time.Second, &out); err != nil || kind == "cpu" {
			return out.Bytes(), err
		}
	}
	err := pprof.Lookup(kind).WriteTo(&out, 0)
	return out.Bytes(), err
}

func record(ctx context.Context, kind string, length time.Duration, out *bytes.Buffer) error {
	if !recording.TryLock() {
		return fmt.Errorf("%w: this process is recording another profile", api.ErrExists)
	}
	defer recording.Unlock()
	switch kind {
	case "cpu":
		if err := pprof.StartCPUProfile(out); err != nil {
			return fmt.Errorf("%w: %w", api.ErrExists, err)
		}
		defer pprof.StopCPUProfile()
	case "block":
		runtime.SetBlockProfileRate(int(100 * time.Microsecond))
		defer runtime.SetBlockProfileRate(0)
	case "mutex":
		runtime.SetMutexProfileFraction(10)
		defer runtime.SetMutexProfileFraction(0)
	}
	t := time.NewTimer(length)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: the recording was stopped", api.ErrCanceled)
	}
}

// Is reports whether b can be a profile: they are compressed with gzip.
func Is(b []byte) bool { return bytes.HasPrefix(b, []byte{0x1f, 0x8b}) }
