package e2e

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptrace"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/record"
)

// running waits until the zone counts so many calls on its nodes.
func running(t *testing.T, c *client.Client, want int) {
	t.Helper()
	polltest.NoError(t, fmt.Sprint(want, " calls running"), func() error {
		var nodes []zoneview.Node
		got, err := 0, c.Look(t.Context(), "nodes", &nodes)
		for _, n := range nodes {
			got += n.Running
		}
		if err == nil && got != want {
			err = fmt.Errorf("%d run", got)
		}
		return err
	})
}

// closed waits for the end of a call's stream, and returns its record.
func closed(t *testing.T, c *client.Client, id string) (d record.Decision) {
	t.Helper()
	polltest.NoError(t, "closed", func() error {
		if err := c.Look(t.Context(), "invocations/"+id+"/explain", &d); err != nil {
			return err
		}
		if d.Stream.State != record.StreamClosed {
			return fmt.Errorf("the stream is %q", d.Stream.State)
		}
		return nil
	})
	return d
}

// The steps share one cluster, and the last ones destroy it.
func TestStreamsFromFirstToLastByte(t *testing.T) {
	t.Parallel()
	s := newSystem(t)
	s.globals(1)
	leader := s.zone("edge", "edge", "edge-s1")
	s.node("edge", "edge-n1", 2)
	nodesUp(t, connect(t, "default", leader), 1)
	standby := s.zone("edge", "edge", "edge-s2")
	c, v := connect(t, "default", standby), visit(standby)
	deployWeb(t, []string{leader, standby})

	t.Run("a stream has a slot until its caller leaves", func(t *testing.T) {
		events := v.events(t)
		if err := events.read(25); err != nil {
			t.Fatal(err)
		}
		running(t, c, 1)
		_ = events.Body.Close()
		running(t, c, 0)
		// The server sends 25 events in 500 ms at the least.
		d := closed(t, c, events.Header.Get("X-Call-Id"))
		if d.Timing.RunMs < 480 || d.Stream.FirstByteMs <= 0 || d.Stream.FirstByteMs >= d.Timing.RunMs {
			t.Errorf("recorded %v ms to the first and %v ms to the last byte", d.Stream.FirstByteMs, d.Timing.RunMs)
		}
	})
	t.Run("a stream can be canceled", func(t *testing.T) {
		events := v.events(t)
		rubato(t, standby, "cancel", events.Header.Get("X-Call-Id"))
		if err := events.read(1 << 30); os.IsTimeout(errors.Unwrap(err)) {
			t.Error(err)
		}
		running(t, c, 0)
	})
	t.Run("a server that does not read slows its caller down", func(t *testing.T) {
		body := &countedZeros{}
		r := v.request(http.MethodPut, "/hang", body)
		r.Header.Set("X-Deadline-Ms", "1500")
		// After its response the gateway discards what arrives, so the count is taken when that begins.
		var sent atomic.Int64
		trace := &httptrace.ClientTrace{GotFirstResponseByte: func() { sent.Store(body.Load()) }}
		_, err := v.text(r.WithContext(httptrace.WithClientTrace(t.Context(), trace)))
		if err == nil || !strings.Contains(err.Error(), "deadline") || sent.Load() > 64<<20 {
			t.Errorf("%d bytes were taken: %v", sent.Load(), err)
		}
	})
	t.Run("WebSockets have no slot", func(t *testing.T) {
		for range 40 {
			if _, err := v.socket(t); err != nil {
				t.Fatal(err)
			}
		}
		running(t, c, 0)
	})
	t.Run("deadlines of some callers do not harm others", func(t *testing.T) {
		before, _ := v.get("/instance")
		events := v.events(t)
		for range 3 {
			r := v.request(http.MethodGet, "/hang", nil)
			r.Header.Set("X-Deadline-Ms", "300")
			if _, err := v.text(r); err == nil || !strings.Contains(err.Error(), "deadline") {
				t.Errorf("a call that hangs: %v", err)
			}
		}
		after, err := v.get("/instance")
		if err := errors.Join(err, events.read(100)); err != nil || after != before {
			t.Errorf("server %s, then %s: %v", before, after, err)
		}
	})

	events := v.events(t)
	socket, err := v.socket(t)
	if err != nil {
		t.Fatal(err)
	}
	s.procs["edge-s1"].kill()
	polltest.NoError(t, "serving with the next leader", func() error { _, err := v.get("/"); return err })
	if err := errors.Join(events.read(200), echoes(socket, "after the failover")); err != nil {
		t.Fatal(err)
	}
	running(t, c, 1)

	s.procs["edge-n1"].kill()
	if err := events.read(1 << 30); os.IsTimeout(errors.Unwrap(err)) {
		t.Errorf("the stream outlives its node: %v", err)
	}
	if _, _, err := socket.ReadMessage(); err == nil || os.IsTimeout(err) {
		t.Errorf("the WebSocket outlives its node: %v", err)
	}
}

// countedZeros is an endless body that counts its bytes.
type countedZeros struct{ atomic.Int64 }

func (z *countedZeros) Read(b []byte) (int, error) {
	z.Add(int64(len(b)))
	return zeros{}.Read(b)
}

// A burst on a cold function would otherwise start several servers.
func TestSingleServerGetsAllCalls(t *testing.T) {
	t.Parallel()
	s := newSystem(t)
	s.globals(1)
	gateways := []string{s.zone("core", "core", "core-s1"), s.zone("edge", "edge", "edge-s1")}
	s.node("core", "core-n1", 2)
	s.node("core", "core-n2", 2)
	s.node("edge", "edge-n1", 2)
	nodesUp(t, connect(t, "default", gateways[0]), 2)
	deployWeb(t, gateways, "--single-server", "--concurrency", "3")
	rubato(t, gateways[0], "flush")
	var instances sync.Map
	var callers sync.WaitGroup
	for i := range 16 {
		callers.Go(func() {
			for range 20 {
				instance, err := visit(gateways[i%2]).get("/instance?ms=" + strconv.Itoa(i))
				if err != nil {
					t.Error(err)
					return
				}
				instances.Store(instance, true)
			}
		})
	}
	callers.Wait()
	if got := maps.Collect(instances.Range); len(got) != 1 {
		t.Errorf("calls reached these servers: %v", got)
	}
}
