package process_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// after makes a call and returns what the sandbox uses then.
func after(t *testing.T, s sandbox.Sandbox, steps string) sandbox.Usage {
	t.Helper()
	if res, err := do(t, s, steps+" answer:1"); err != nil || string(res.Payload) != "1" {
		t.Fatalf("%s: %+v, %v", steps, res, err)
	}
	u, err := s.(sandbox.Metered).Usage()
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// With control groups and without: files are no memory, and what has ended counts.
func TestUse(t *testing.T) {
	t.Parallel()
	for _, how := range []struct {
		name  string
		watch bool
	}{{"groups", false}, {"watch", true}} {
		t.Run(how.name, func(t *testing.T) {
			s, err := held(t, how.watch, "")
			if err != nil {
				t.Fatal(err)
			}
			first := after(t, s, "print:x")
			if u := after(t, s, "file:24"); u.Memory > first.Memory+12<<20 || u.Peak > first.Peak+12<<20 {
				t.Errorf("after 24 MB of files: %+v, before: %+v", u, first)
			}
			if u := after(t, s, "take:16"); u.Memory < 16<<20 || u.Peak < u.Memory {
				t.Errorf("with 16 MB: %+v", u)
			}
			before := after(t, s, "print:x")
			u := after(t, s, "child:take:24,compute:200,exit:0")
			if u.CPUTime < before.CPUTime+180*time.Millisecond {
				t.Errorf("a child computed for 200ms: %+v, before: %+v", u, before)
			}
			if !how.watch && (u.Memory > before.Memory+12<<20 || u.Peak < before.Memory+24<<20) {
				t.Errorf("a child took 24 MB and ended: %+v, before: %+v", u, before)
			}
		})
	}
}

// Files that are gone again are no peak, and do not hide one.
func TestPeakWithTemporaryFiles(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		calls  []string
		moreMB int64 // than at the start
	}{
		{calls: []string{"temp:40", "temp:100", "print:x"}}, // the second is above its limit
		{calls: []string{"map:40", "print:x"}},
		{calls: []string{"keepmap:24", "map:24 unmap:all"}}, // a sample falls between mapping and unmapping
		{calls: []string{"child:temp:40,exit:0"}},
		{calls: []string{"zombie:temp:40,exit:0"}}, // a sample falls between a child's exit and its reaping
		{calls: []string{"spike:32 temp:48"}, moreMB: 32},
		{calls: []string{"spike:32 file:48"}, moreMB: 32},
		{calls: []string{"temp:48", "spike:32"}, moreMB: 32},
	} {
		for _, watch := range []bool{false, true} {
			t.Run(fmt.Sprint(c.calls, " watch ", watch), func(t *testing.T) {
				s, err := held(t, watch, "")
				if err != nil {
					t.Fatal(err)
				}
				first := after(t, s, "print:x")
				u := first
				for _, steps := range c.calls {
					u = after(t, s, steps)
				}
				if more := (u.Peak - first.Peak) >> 20; more < c.moreMB-8 || more > c.moreMB+12 {
					t.Errorf("the peak grew by %d MB; want about %d", more, c.moreMB)
				}
			})
		}
	}
}

// A child that has exited before the end of its call counts, since the node samples while the call runs.
func TestPeakIsSampledDuringCalls(t *testing.T) {
	t.Parallel()
	for _, watch := range []bool{false, true} {
		pipe := filepath.Join(t.TempDir(), "pipe")
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := held(t, watch, "")
		if err != nil {
			t.Fatal(err)
		}
		released := make(chan error)
		go func() {
			err := polltest.Poller{}.Wait("a sample of the child", func() error {
				if peak := process.SampledPeak(s); peak < 32<<20 {
					return fmt.Errorf("the peak is %d", peak)
				}
				return nil
			})
			released <- errors.Join(err, os.WriteFile(pipe, nil, 0))
		}()
		u := after(t, s, "child:take:32,read:"+pipe+",exit:0 temp:80")
		if err := <-released; err != nil || u.Peak < 32<<20 {
			t.Errorf("watch %v: %+v, %v", watch, u, err)
		}
	}
}

// The kernel ends processes with a high oom_score_adj first.
func TestIdleOnesEndFirst(t *testing.T) {
	t.Parallel()
	const file = "/proc/self/oom_score_adj"
	usual, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, watch := range []bool{false, true} {
		s, err := held(t, watch, "")
		if err != nil {
			t.Fatal(err)
		}
		for _, idle := range []bool{true, false} {
			if err := s.(sandbox.OOMAdjuster).SetIdle(idle); err != nil {
				t.Fatal(err)
			}
			want := string(bytes.TrimSpace(usual))
			if idle {
				want = "1000"
			}
			if res, err := do(t, s, "show:"+file); err != nil || string(res.Payload) != want {
				t.Errorf("watch %v, idle %v: %+v, %v; want %s", watch, idle, res, err, want)
			}
		}
		if err := errors.Join(s.Close(), s.(sandbox.OOMAdjuster).SetIdle(true)); err != nil {
			t.Errorf("after its end: %v", err)
		}
	}
}

func BenchmarkUse(b *testing.B) {
	for _, watch := range []bool{false, true} {
		r := newRuntime(b, func(c *process.Config) { c.Watch = watch })
		s, err := r.Start(b.Context(), sandboxtest.Function(b, api.RuntimeProcess, built.guest), built.guest, nil)
		if err != nil {
			b.Fatal(err)
		}
		name := map[bool]string{false: "groups", true: "watch"}[watch]
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := s.(sandbox.Metered).Usage(); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run(name+" idle", func(b *testing.B) {
			for b.Loop() {
				if err := s.(sandbox.OOMAdjuster).SetIdle(true); err != nil {
					b.Fatal(err)
				}
			}
		})
		if err := s.Close(); err != nil {
			b.Fatal(err)
		}
	}
}
