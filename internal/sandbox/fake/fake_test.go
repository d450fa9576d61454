package fake_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/fake"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func noSleep(context.Context, time.Duration) error { return nil }

// act and answer imitate the conformance suite's guest.
func act(_ *api.Function, c *sandbox.Call) fake.Act {
	switch strings.Trim(string(c.Payload), `"`) {
	case "crash":
		return fake.Crash
	case "announce":
		fmt.Fprintln(c.Log, "working")
		return fake.Hang
	case "spin", "sleep":
		return fake.Hang
	}
	return fake.Return
}

func answer(_ *api.Function, c *sandbox.Call) (*sandbox.Result, error) {
	verb, arg, _ := strings.Cut(strings.Trim(string(c.Payload), `"`), ":")
	n, _ := strconv.Atoi(arg) // 0 for verbs without a number
	switch verb {
	case "fail":
		return &sandbox.Result{FunctionError: fmt.Appendf(nil, `{"errorMessage":%q,"errorType":"errorString"}`, arg)}, nil
	case "read":
		var all []string
		for _, in := range c.Inputs {
			b, err := os.ReadFile(in.Path)
			if err != nil {
				return nil, err
			}
			all = append(all, in.Name+"="+string(b))
		}
		slices.Sort(all)
		return &sandbox.Result{Payload: []byte(`"` + strings.Join(all, ",") + `"`)}, nil
	case "big":
		return &sandbox.Result{Payload: make([]byte, n)}, nil
	case "log":
		_, err := fmt.Fprintln(c.Log, arg)
		return &sandbox.Result{}, err
	case "flood":
		_, err := fmt.Fprint(c.Log, strings.Repeat("y", n), "end")
		return &sandbox.Result{}, err
	}
	return &sandbox.Result{Payload: c.Payload}, nil
}

// use imitates what the guest uses.
func use(_ *api.Function, c *sandbox.Call) sandbox.Usage {
	u := sandbox.Usage{Memory: 5 << 20, Peak: 9 << 20}
	if c == nil {
		return u
	}
	switch verb, arg, _ := strings.Cut(strings.Trim(string(c.Payload), `"`), ":"); verb {
	case "hold":
		n, _ := strconv.Atoi(arg)
		u.Memory += int64(n) << 20
	case "work":
		u.CPUTime, _ = time.ParseDuration(arg)
	}
	return u
}

func TestConformance(t *testing.T) {
	sandboxtest.Run(t, func(t *testing.T) sandboxtest.Env {
		r, err := fake.New(fake.Config{Sleep: noSleep, Act: act, Result: answer, Usage: use})
		if err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(t.TempDir(), "artifact")
		if err := os.WriteFile(file, []byte("anything"), 0o444); err != nil {
			t.Fatal(err)
		}
		return sandboxtest.Env{Runtime: r, Function: sandboxtest.Function(t, api.RuntimeWasm, file), Artifact: file}
	}, sandboxtest.Exit, sandboxtest.OutOfMemory)
}

func TestTimesPassBySleep(t *testing.T) {
	var slept []time.Duration
	r, err := fake.New(fake.Config{
		Sleep: func(_ context.Context, d time.Duration) error { slept = append(slept, d); return nil },
		Times: func(_ *api.Function, c *sandbox.Call) fake.Times {
			tm := fake.Times{Prepare: time.Hour, Start: time.Minute}
			if c != nil {
				tm.Run = time.Duration(len(c.Payload)) * time.Second
			}
			return tm
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	fn := &api.Function{Artifact: strings.Repeat("ab", 32)}
	for range 2 {
		s, err := r.Start(t.Context(), fn, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Invoke(t.Context(), &sandbox.Call{Payload: []byte("123")}); err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	want := []time.Duration{time.Hour, time.Minute, 3 * time.Second, time.Minute, 3 * time.Second}
	if !slices.Equal(slept, want) {
		t.Errorf("slept %v, want %v", slept, want)
	}
	if got, want := r.Stats(), (fake.Stats{Prepares: 1, Starts: 2, Calls: 2}); got != want {
		t.Errorf("stats %+v, want %+v", got, want)
	}
	if _, err := fake.New(fake.Config{}); err == nil {
		t.Error("a runtime without sleep was made")
	}
}
