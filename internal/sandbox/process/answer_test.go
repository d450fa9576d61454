package process_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
)

// do makes a call whose payload is steps; see testdata/steps.
func do(t *testing.T, s sandbox.Sandbox, steps string) (*sandbox.Result, error) {
	t.Helper()
	res, _, err := doLogged(t, s, steps)
	return res, err
}

// doLogged is do, and also returns what the call printed.
func doLogged(t *testing.T, s sandbox.Sandbox, steps string) (*sandbox.Result, string, error) {
	t.Helper()
	var log bytes.Buffer
	res, err := s.Invoke(t.Context(),
		&sandbox.Call{ID: "1", Payload: []byte(steps), Deadline: time.Now().Add(time.Minute), Log: &log})
	return res, log.String(), err
}

// takesNoMore checks that the sandbox has ended without having seen another call.
func takesNoMore(t *testing.T, s sandbox.Sandbox) {
	t.Helper()
	if res, err := do(t, s, "answer:again"); !errors.Is(err, sandbox.ErrNotDelivered) || !errors.Is(err,
		sandbox.ErrCrashed) {
		t.Errorf("the next call: %+v, %v; want it notDelivered", res, err)
	}
}

// aws-lambda-go reports a panic as an error and then exits: the report is the answer, and the next call is another
// sandbox's.
func TestErrorBeforeTheEndIsTheAnswer(t *testing.T) {
	t.Parallel()
	s := start(t, built.guest, nil)
	res, err := do(t, s, `"panic:index out of range"`)
	if err != nil || !strings.Contains(string(res.FunctionError), "index out of range") {
		t.Errorf("function error %.200q, %v", res.FunctionError, err)
	}
	takesNoMore(t, s)
}

// The process may be gone before its answer is read.
func TestAnswerBeforeTheEndCounts(t *testing.T) {
	t.Parallel()
	r, fn := newRuntime(t, nil), sandboxtest.Function(t, api.RuntimeProcess, built.steps)
	for i := range 30 {
		s := started(t, r, fn, built.steps)
		res, err := do(t, s, fmt.Sprintf("fire:%d exit:0", i))
		if err != nil || string(res.Payload) != fmt.Sprint(i) {
			t.Fatalf("call %d: %+v, %v", i, res, err)
		}
		takesNoMore(t, s)
	}
}

// Half an answer is none, and how the process ended says why.
func TestAnswerThatIsCutOff(t *testing.T) {
	t.Parallel()
	for range 5 {
		s := start(t, built.steps, nil)
		res, err := do(t, s, "tear:1 exit:3")
		if !errors.Is(err, sandbox.ErrCrashed) || errors.Is(err, sandbox.ErrNotDelivered) ||
			!strings.Contains(err.Error(), "exit status 3") {
			t.Errorf("%+v, %v", res, err)
		}
	}
}

func TestErrorInAStreamedResult(t *testing.T) {
	t.Parallel()
	s := start(t, built.steps, nil)
	for arg, want := range map[string]string{
		`{"errorMessage":"disk"}`: `{"errorMessage":"disk"}`,
		"":                        `{"errorMessage":"","errorType":"Late"}`,
	} {
		res, err := do(t, s, "break:"+arg)
		if err != nil || string(res.FunctionError) != want || res.Payload != nil {
			t.Errorf("payload %q, function error %q, %v; want %s", res.Payload, res.FunctionError, err, want)
		}
	}
}

// A function may go on working after its answer, which does not wait for that.
func TestReadyAfterTheNextPoll(t *testing.T) {
	t.Parallel()
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	s := start(t, built.steps, nil)
	notifier := s.(sandbox.ReadyNotifier)
	wait := func(what string) {
		t.Helper()
		select {
		case <-notifier.Ready():
		case <-time.After(30 * time.Second):
			t.Fatalf("not at rest %s", what)
		}
	}
	wait("after its start")
	for _, verb := range []string{"answer", "fail"} {
		if _, err := do(t, s, verb+":1 read:"+pipe); err != nil {
			t.Fatal(err)
		}
		select {
		case <-notifier.Ready():
			t.Errorf("%s: at rest, and still at work", verb)
		default:
		}
		if err := os.WriteFile(pipe, nil, 0); err != nil { // returns when the function reads
			t.Fatal(err)
		}
		wait("after its work")
	}
	if _, err := do(t, s, "answer:1 exit:0"); err != nil {
		t.Fatal(err)
	}
	wait("after its end")
	takesNoMore(t, s)
	wait("after a call that it did not take")
}

func TestCallWithoutPayloadIsAnEmptyDocument(t *testing.T) {
	t.Parallel()
	s := start(t, built.steps, nil)
	if res, err := do(t, s, ""); err != nil || string(res.Payload) != "{}" {
		t.Errorf("%q, %v", res.Payload, err)
	}
}
