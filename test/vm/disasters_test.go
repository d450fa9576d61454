//go:build compat

package vm

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/vmtest"
)

func TestCompatDisasters(t *testing.T) {
	m := installed(t)
	m.startService(t)
	t.Run("power cut", m.testPowerCut)
	t.Run("full disk", m.testFullDisk)
	t.Run("clock steps", m.testClockSteps)
}

// The power fails right after a deployment, during uploads and asynchronous calls.
func (m *machine) testPowerCut(t *testing.T) {
	objects, calls := map[string][]byte{}, map[string]string{} // acknowledged contents by key, and results by ID
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	write := func(one func(name string)) {
		writers.Go(func() {
			for i := 0; i < 2000 && ctx.Err() == nil; i++ {
				one(fmt.Sprint("cut-", i))
			}
		})
	}
	defer writers.Wait()
	defer cancel()
	write(func(name string) {
		content := bytes.Repeat([]byte(rand.Text()), 10_000)
		open := func() (io.Reader, error) { return bytes.NewReader(content), nil }
		if _, err := m.api.Put(ctx, name, int64(len(content)), open); err == nil {
			objects[name] = content
		}
	})
	write(func(name string) {
		call := client.Invocation{Function: "probe", Payload: event("echo", args{"text": name})}
		if id, err := m.api.InvokeAsync(ctx, call); err == nil {
			calls[id] = `"` + name + `"`
		}
	})
	m.sh(t, `for name in one two three; do
		mkdir $name; echo "def lambda_handler(event, context): return '$name'" >$name/app.py; rubato deploy $name $name
	done
	echo lost >unsynced`)
	m.CutPower()
	cancel()
	writers.Wait()
	t.Logf("acknowledged: %d uploads, %d asynchronous calls", len(objects), len(calls))
	if len(objects) == 0 || len(calls) == 0 {
		t.Error("the test needs both")
	}

	m.Boot(t)
	m.sh(t, "test ! -s unsynced") // otherwise the cut proves nothing
	m.awaitCalls(t)
	for _, name := range []string{"one", "two", "three"} {
		m.expect(t, name, "", nil, `^"`+name+`"$`)
	}
	for key, want := range objects {
		body, _, err := m.api.Get(t.Context(), key)
		check(t, err)
		if got, err := io.ReadAll(body); err != nil || !bytes.Equal(got, want) {
			t.Errorf("object %s differs: %d bytes, want %d; error %v", key, len(got), len(want), err)
		}
		check(t, body.Close())
	}
	for id, want := range calls {
		var state client.State
		vmtest.Poller.NoError(t, "call "+id, func() (err error) {
			if state, err = m.api.Result(t.Context(), id); err == nil && state.State != "done" {
				err = fmt.Errorf("it is %s", state.State)
			}
			return err
		})
		if string(state.Result) != want {
			t.Errorf("call %s: got %+v, want %s", id, state, want)
		}
	}
}

// Another program takes all space that users may have.
func (m *machine) testFullDisk(t *testing.T) {
	writes := []string{
		"rubato put full /dev/shm/object",
		`rubato invoke probe '{"do": "echo", "text": "queued"}' --async --wait`,
		"rubato deploy full /dev/shm/code",
	}
	m.sh(t, "cd /dev/shm; head -c 3M /dev/urandom >object; cp -r /srv/probe code; echo '# new' >>code/app.py")
	m.awaitCalls(t)
	m.sh(t, `sudo fallocate -l "$(df -B1 --output=avail / | tail -n 1)" /var/filler`)
	for _, write := range writes {
		m.fails(t, write, "not enough disk space on ")
	}
	m.expect(t, "probe", "echo", args{"text": "still warm"}, `^"still warm"$`)
	m.await(t, `{ rubato doctor || true; } | tr -s ' \n' ' ' | grep 'not enough disk space'`) // it samples every 15 s

	m.sh(t, "sudo rm /var/filler")
	for _, write := range writes {
		m.await(t, write)
	}
	m.sh(t, "rubato get full | cmp - /dev/shm/object; rubato invoke wordcount --input notes.txt", `"distinct"`)
	m.await(t, "rubato doctor")
}

func (m *machine) testClockSteps(t *testing.T) {
	m.sh(t, `rubato deploy tick /srv/probe
		rubato schedule add tick '@every 3s' --function tick \
			--payload '{"do": "echo", "text": "<aws.scheduler.scheduled-time>"}'`)
	var ticks []string // the scheduled times of all runs
	awaitTicks := func(n int) {
		t.Helper()
		vmtest.Poller.NoError(t, "ticks", func() error {
			lines, err := m.api.Logs(t.Context(), "tick", 1000)
			ticks = nil
			for _, line := range lines {
				if tick, ok := strings.CutPrefix(line.Text, "echo "); ok {
					ticks = append(ticks, tick)
				}
			}
			if err == nil && len(ticks) < n {
				err = fmt.Errorf("got %v, want %d", ticks, n)
			}
			return err
		})
	}
	awaitTicks(6)
	for _, step := range []string{"-15 seconds", "+2 hours", "-2 hours"} {
		m.sh(t, "sudo date -s '"+step+"'")
		awaitTicks(0)
		awaitTicks(len(ticks) + 3)
		m.sh(t, `rubato invoke probe '{"do": "echo", "text": "queued"}' --async --wait`, "queued")
		m.sh(t, "rubato deploy stepped /srv/probe --env 'STEP="+step+"'")
		doctor, _ := m.Run(m.user, m.env+"; rubato doctor")
		matchNot(t, "doctor after "+step, doctor, "ahead of|behind")
	}
	awaitTicks(0)
	if slices.Sort(ticks); len(slices.Compact(slices.Clone(ticks))) != len(ticks) {
		t.Errorf("a tick ran twice: %v", ticks)
	}
}
