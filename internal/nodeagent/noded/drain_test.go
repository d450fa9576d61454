package noded

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/messaging"
)

// drain sends an operator's order and waits for the node's answer.
func (b *bed) drain(o wire.Drain) (r wire.Reply) {
	b.t.Helper()
	ask, err := wire.Encode(&o)
	if err != nil {
		b.t.Fatal(err)
	}
	reply, err := b.bus.Request(b.ctx, wire.SubjectNode("z", "n", "drain"), ask)
	if err := errors.Join(err, wire.Decode(reply, &r)); err != nil {
		b.t.Fatal(err)
	}
	return r
}

// A node that an operator drains finishes its calls, takes no others, and goes on running. Neither a crash nor an
// ordinary stop puts it back into service; only the operator does.
func TestDrainedFromAfar(t *testing.T) {
	t.Parallel()
	began, goOn := make(chan struct{}), make(chan struct{})
	b := newBed(t, func(_ *api.Function, c *sandbox.Call) (*sandbox.Result, error) {
		if c.ID == "i1" {
			close(began)
			<-goOn
		}
		return &sandbox.Result{Payload: c.Payload}, nil
	})
	refuses := func(id string) {
		t.Helper()
		b.run(id)
		if c := b.completion(id); c.Outcome != api.OutcomeRefused || c.Code != api.CodeUnavailable {
			t.Fatalf("a drained node took a call: %+v", c)
		}
	}
	_, kill := b.start()
	b.run("i1")
	<-began
	if r := b.drain(wire.Drain{}); r.Code != api.CodeOK {
		t.Fatalf("refused: %+v", r)
	}
	refuses("i2")
	close(goOn)
	if c := b.completion("i1"); c.Outcome != api.OutcomeOK {
		t.Fatalf("the call in progress: %+v", c)
	}
	if err := kill(); err != nil {
		t.Fatal(err)
	}
	stop, _ := b.start()
	if !b.beat().Draining {
		t.Fatal("a node that crashed has forgotten that it was drained")
	}
	refuses("i3")
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	stop, _ = b.start()
	refuses("i4")
	b.drain(wire.Drain{Undo: true})
	b.run("i5")
	if c := b.completion("i5"); c.Outcome != api.OutcomeOK {
		t.Fatalf("back in service: %+v", c)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	b.start()
	if b.beat().Draining {
		t.Fatal("drained again after a restart")
	}
}

// A node that cannot store the order says so, and goes on as before. One that cannot read it does not start.
func TestDrainThatCannotBeStored(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	path := filepath.Join(b.cfg.Dir, drainedFile)
	if err := os.MkdirAll(filepath.Join(path, "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	if out, err := loadDrained(path); err == nil {
		t.Errorf("a folder says %v", out)
	}
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
	b.start()
	if err := os.MkdirAll(filepath.Join(path, "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	if r := b.drain(wire.Drain{}); r.Code != api.CodeInternal {
		t.Errorf("answered %+v", r)
	}
	b.run("i1")
	if c := b.completion("i1"); c.Outcome != api.OutcomeOK {
		t.Errorf("a node that is in service: %+v", c)
	}
}

func TestHandOverBeforeAShutdown(t *testing.T) {
	const limit = 4 * time.Second
	for name, c := range map[string]struct {
		replies []string // the last one repeats
		wait    time.Duration
	}{
		"no leader":      {},
		"older leader":   {[]string{"error"}, 0},
		"hung leader":    {[]string{"none"}, handOverReplyTimeout},
		"nothing needed": {[]string{"false"}, 0},
		"failover":       {[]string{"true", "error", "true", "false"}, 3 * wire.HandOverInterval},
		"slow start":     {[]string{"true"}, limit},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBed(t, nil)
			b.cfg.HandOver = limit
			var asked atomic.Int64
			if c.replies != nil {
				b.subscribe(wire.SubjectLeader("z", "query"), func(m *messaging.Msg) {
					switch reply := c.replies[min(int(asked.Add(1)), len(c.replies))-1]; reply {
					case "error":
						b.send(m.Reply, wire.NewQueryReply(&wire.Query{}, nil, api.ErrInvalid))
					case "true", "false":
						b.send(m.Reply, wire.NewQueryReply(&wire.Query{}, []byte(reply), nil))
					}
				})
			}
			stop, _ := b.start()
			began, stopped := time.Now(), make(chan error)
			go func() { stopped <- stop() }()
			for hb := b.beat(); !hb.Draining; {
				hb = b.beat()
			}
			if waited := time.Since(began); waited != c.wait {
				t.Errorf("%s: it drained after %v of virtual time, want %v", name, waited, c.wait)
			}
			if err := <-stopped; err != nil {
				t.Error(err)
			}
		})
	}
}
