package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// nodesUp waits until a gateway is ready, with n nodes in its zone.
func nodesUp(t *testing.T, c *client.Client, n int) {
	t.Helper()
	clustertest.AwaitReady(t, n, c)
}

// Runs the daemons as processes, connected by NATS and etcd, and uses them through the command line.
func TestProcessesServeCalls(t *testing.T) {
	t.Parallel()
	upper, err := sandboxtest.Build(t.TempDir(), "../../examples/functions/cmd/upper", sandboxtest.Command)
	if err != nil {
		t.Fatal(err)
	}
	s := newSystem(t)
	s.compilesGo = true
	s.globals(3)
	gateway := s.zone("edge", "edge", "edge-s1")
	s.node("edge", "edge-n1", 2)
	s.node("edge", "edge-n2", 2)
	c := connect(t, "default", gateway)
	nodesUp(t, c, 2)

	text := filepath.Join(s.dir, "text.txt")
	if err := os.WriteFile(text, []byte(strings.Repeat("to be or not to be\n", 50_000)), 0o600); err != nil {
		t.Fatal(err)
	}
	rubato(t, gateway, "deploy", "wordcount", example(t, "wordcount"), "--memory", "256")
	rubato(t, gateway, "deploy", "upper", upper)
	rubato(t, gateway, "put", "books/hamlet.txt", text)
	out := rubato(t, gateway, "invoke", "wordcount", "--input", "books/hamlet.txt")
	if !strings.Contains(out, `"total":300000`) {
		t.Fatalf("wordcount said %s", out)
	}
	if out := rubato(t, gateway, "invoke", "upper", "hello"); out != "HELLO" {
		t.Fatalf("upper said %q", out)
	}
	if out := rubato(t, gateway, "invoke", "upper", "later", "--async", "--wait"); out != "LATER" {
		t.Fatalf("upper, asynchronous, said %q", out)
	}
	res, err := c.Invoke(context.Background(), client.Invocation{
		Function: "wordcount", Inputs: []string{"books/hamlet.txt"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if h := res.Header; h.Get("X-Start-Type") != "warm" || h.Get("X-Fetched-Bytes") != "0" {
		t.Fatalf(
			"the second call found start %s and fetched %s bytes: want warm and 0", h.Get("X-Start-Type"),
			h.Get("X-Fetched-Bytes"),
		)
	}
	if out := rubato(t, gateway, "explain", res.ID); !strings.Contains(out, "It ran immediately") {
		t.Fatalf("explain said %s", out)
	}
	for _, view := range []string{"functions", "objects", "nodes", "zones", "model"} {
		if out := rubato(t, gateway, view, "-o", "json"); !json.Valid([]byte(out)) {
			t.Fatalf("%s -o json printed %s", view, out)
		}
	}
	var e *client.Error
	if _, err := c.Invoke(context.Background(), client.Invocation{Function: "nothing"}); !errors.As(err, &e) ||
		e.Status != 404 {
		t.Fatalf("unknown function: %v", err)
	}
	rubato(t, gateway, "delete", "upper")
	if _, err := c.Invoke(context.Background(), client.Invocation{Function: "upper"}); !errors.As(err, &e) ||
		e.Status != 404 {
		t.Fatalf("deleted function: %v", err)
	}
}

// The leader of a zone is killed under load (SIGKILL). No call fails if it has an idempotency key, is asynchronous, or
// uses a gateway that survives. The standby takes over because the process has exited: calls would time out before any
// timeout replaces the leader.
func TestLeaderKilledUnderLoad(t *testing.T) {
	s := newSystem(t)
	s.keepsLeaders = true
	s.globals(1)
	a := s.zone("edge", "edge", "edge-s1")
	leader := connect(t, "default", a)
	s.node("edge", "edge-n1", 4)
	s.node("edge", "edge-n2", 4)
	nodesUp(t, leader, 2)
	b := s.zone("edge", "edge", "edge-s2")
	standby, both := connect(t, "default", b), connect(t, "default", a, b)
	nodesUp(t, standby, 2)
	deployNoop(t, a)
	noop := client.Invocation{Function: "noop"}
	polltest.NoError(t, "known at the standby", func() error {
		_, err := standby.Invoke(t.Context(), noop)
		return err
	})

	plain := startCallers(t, "plain", func(ctx context.Context) error {
		_, err := standby.Invoke(ctx, noop)
		return err
	})
	keyed := startCallers(t, "keyed", func(ctx context.Context) error {
		_, err := both.Invoke(ctx, client.Invocation{Function: "noop", IdempotencyKey: rand.Text()})
		return err
	})
	async := startCallers(t, "asynchronous", func(ctx context.Context) error { return invokeAndPoll(ctx, standby, noop) })
	progress := func() {
		t.Helper()
		plain.await(200)
		keyed.await(200)
		async.await(10)
	}
	progress()
	// A standby that has received reports for less than the node timeout may not know all nodes. As a leader, it fails
	// plain calls that none of its nodes has.
	for began := time.Now(); time.Since(began) < zonesched.DefaultConfig().NodeTimeout+time.Second; {
		progress()
	}
	standbyLearns(t, leader, standby, plain, keyed, async)
	s.procs["edge-s1"].kill()
	progress()
	var z admin.ZoneView
	if err := standby.Look(t.Context(), "zone", &z); err != nil || z.Leader != "edge-s2" {
		t.Errorf("after the failover, %q leads: %v", z.Leader, err)
	}
}

// callers make calls of one kind, one after another, until the test ends. Any error fails the test.
type callers struct {
	t         *testing.T
	kind      string
	succeeded atomic.Int64
	pause     sync.RWMutex // each call holds a read lock
}

func startCallers(t *testing.T, kind string, call func(context.Context) error) *callers {
	c := &callers{t: t, kind: kind}
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for range 3 {
		wg.Go(func() {
			for t.Context().Err() == nil {
				c.pause.RLock()
				// The end of the test does not cancel a call, which would hide one that hangs.
				ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
				err := call(ctx)
				c.pause.RUnlock()
				if cancel(); err != nil {
					t.Errorf("%s call: %v", kind, err)
					return
				}
				c.succeeded.Add(1)
			}
		})
	}
	return c
}

// await waits until n more calls have succeeded.
func (c *callers) await(n int64) {
	c.t.Helper()
	before := c.succeeded.Load()
	polltest.NoError(c.t, fmt.Sprintf("%d more %s calls", n, c.kind), func() error {
		if got := c.succeeded.Load() - before; got < n {
			return fmt.Errorf("%d succeeded", got)
		}
		return nil
	})
}

// invokeAndPoll makes an asynchronous call, and waits for its success.
func invokeAndPoll(ctx context.Context, c *client.Client, in client.Invocation) error {
	id, err := c.InvokeAsync(ctx, in)
	if err != nil {
		return err
	}
	for tick := time.Tick(5 * time.Millisecond); ; <-tick {
		switch s, err := c.Result(ctx, id); {
		case err != nil:
			return fmt.Errorf("result of %s: %w", id, err)
		case s.Code != api.CodeOK:
			return fmt.Errorf("result of %s: %+v", id, s)
		case s.State == "done":
			return nil
		}
	}
}

// standbyLearns waits until leader and standby have learned equally much. It pauses the load meanwhile, since the two
// counters cannot be read at the same instant.
func standbyLearns(t *testing.T, leader, standby *client.Client, load ...*callers) {
	t.Helper()
	for _, c := range load {
		c.pause.Lock()
	}
	defer func() {
		for _, c := range load {
			c.pause.Unlock()
		}
	}()
	polltest.NoError(t, "equally much learned", func() error {
		var l, f admin.ModelView
		if err := leader.Look(context.Background(), "model", &l); err != nil {
			return err
		}
		if err := standby.Look(context.Background(), "model?here=1", &f); err != nil {
			return err
		}
		if l.Name == f.Name {
			return fmt.Errorf("both views are %s's", l.Name)
		}
		if l.Stats.Usable != f.Stats.Usable || l.Stats.Own == 0 || f.Stats.Own == 0 {
			return fmt.Errorf("samples %d and %d, own trees %d and %d", l.Stats.Usable, f.Stats.Usable, l.Stats.Own, f.Stats.Own)
		}
		return nil
	})
}

// A full edge zone forwards calls under grants. The coordinator gets no message for a call.
func TestSaturatedEdgeForwards(t *testing.T) {
	s := newSystem(t)
	s.globals(1)
	edge := s.zone("edge", "edge", "edge-s1")
	core := s.zone("core", "core", "core-s1")
	s.node("edge", "edge-n1", 1)
	s.node("core", "core-n1", 4)
	ce, cc := connect(t, "default", edge), connect(t, "default", core)
	nodesUp(t, ce, 1)
	nodesUp(t, cc, 1)
	rubato(t, edge, "deploy", "matmul", example(t, "matmul"), "--memory", "128")
	call := client.Invocation{Function: "matmul", Payload: []byte(`{"n":300}`)}
	polltest.NoError(t, "known in core", func() error {
		_, err := cc.Invoke(context.Background(), call)
		return err
	})
	nc, err := nats.Connect(s.sub.NATSURL)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	var global, periodic atomic.Int64
	if _, err := nc.Subscribe("rb.g.>", func(m *nats.Msg) {
		switch m.Subject {
		case "rb.g.digest", "rb.g.announce", "rb.g.catalog", "rb.g.model", "rb.g.status":
			periodic.Add(1)
		default:
			global.Add(1)
		}
	}); err != nil {
		t.Fatal(err)
	}
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	began := time.Now()
	var forwarded, done atomic.Int64
	var wg sync.WaitGroup
	for range 6 {
		wg.Go(func() {
			for ctx.Err() == nil {
				c := call
				if forwarded.Load() >= 3 {
					c.Payload = []byte(`{"n":2}`) // fast ones, to get many calls (see below)
				}
				res, err := ce.Invoke(context.Background(), c)
				if err != nil {
					t.Errorf("call: %v", err)
					return
				}
				done.Add(1)
				if res.Header.Get("X-Decision") == "forwarded" {
					if z := res.Header.Get("X-Zone"); z != "core" {
						t.Errorf("forwarded, but ran in %q", z)
					}
					forwarded.Add(1)
				}
			}
		})
	}
	// Make so many calls that one message per call would exceed the periodic messages.
	polltest.NoError(t, "forwarding", func() error {
		if anyway := periodicLimit(began); forwarded.Load() < 3 || done.Load() < 2*anyway {
			return fmt.Errorf("%d of %d calls forwarded, want 3 of %d", forwarded.Load(), done.Load(), 2*anyway)
		}
		return nil
	})
	cancel()
	wg.Wait()
	took := time.Since(began).Seconds()
	t.Logf(
		"%d of %d calls forwarded; %d periodic messages at the coordinator in %.0f s, %d others", forwarded.Load(),
		done.Load(), periodic.Load(), took, global.Load(),
	)
	if global.Load() != 0 {
		t.Fatalf("%d messages reached the coordinator that are not periodic: want 0 per invocation", global.Load())
	}
	// With two zones, these are a digest, an announcement and a pull each second. A new leader also asks for the list
	// of zones every 10 s, to find one that counts dead letters. Their number does not grow with the calls.
	if limit := periodicLimit(began); periodic.Load() > limit {
		t.Fatalf("%d periodic messages in %.0f s for %d calls: want at most %d", periodic.Load(), took, done.Load(), limit)
	}
}

// periodicLimit returns the highest possible number of periodic messages at the coordinator since began.
func periodicLimit(began time.Time) int64 { return int64(time.Since(began).Seconds()*10) + 30 }

// usesForeignTrees checks that a zone without trees of its own predicts with those of another zone. GET /v1/model shows
// the origin of the trees. A forest predicts for a function after 20 samples of it; then decisions use these trees.
func usesForeignTrees(t *testing.T, zone, origin string, c *client.Client) {
	t.Helper()
	foreign := func() error {
		var m admin.ModelView
		if err := c.Look(context.Background(), "model", &m); err != nil {
			return err
		}
		if m.Stats.Version == 0 || m.Stats.Own > 0 || m.Stats.Foreign == 0 || m.Trees[origin] == 0 {
			return fmt.Errorf(
				"%s uses version %d with trees %v, %d own and %d foreign", zone, m.Stats.Version, m.Trees, m.Stats.Own,
				m.Stats.Foreign,
			)
		}
		if m.Stats.SharedAverages == 0 {
			return fmt.Errorf("%s has no averages of %s", zone, origin)
		}
		return nil
	}
	polltest.NoError(t, "predicting with trees of "+origin, foreign)
	var res *client.Result
	polltest.NoError(t, "estimated by the forest", func() (err error) {
		// Make one call at a time: after 50 samples before the next model, the zone would use trees of its own.
		if res, err = c.Invoke(context.Background(), client.Invocation{Function: "noop"}); err != nil {
			return err
		}
		if e := res.Header.Get("X-Estimate"); e != "forest" {
			return fmt.Errorf("estimated by %q", e)
		}
		return nil
	})
	if err := foreign(); err != nil { // true before and after the call, so also during it
		t.Fatal(err)
	}
	var x admin.Explanation
	if err := c.Look(context.Background(), "invocations/"+res.ID+"/explain", &x); err != nil {
		t.Fatal(err)
	}
	if x.Best < 0 || x.Candidates[x.Best].Estimate != "forest" || x.ModelVersion == 0 {
		t.Fatalf("decided by %+v, model version %d", x.Candidates, x.ModelVersion)
	}
}

// A new zone first uses the trees of the zone that has samples. Later the pool has trees of both, and both zones use
// it. Merging continues after the raft leader is lost.
func TestPoolMovesOnWithoutTheRaftLeader(t *testing.T) {
	t.Parallel() // this test mostly waits
	s := newSystem(t)
	s.globals(3)
	gateways := map[string]*client.Client{}
	for _, z := range []string{"edge", "core"} {
		addr := s.zone(z, z, z+"-s1")
		s.node(z, z+"-n1", 4)
		gateways[z] = connect(t, "default", addr)
		nodesUp(t, gateways[z], 1)
		if z == "edge" {
			deployNoop(t, addr)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	defer func() { cancel(); wg.Wait() }()
	for _, z := range []string{"edge", "core"} {
		c := gateways[z]
		polltest.NoError(t, "known in "+z, func() error {
			var all []map[string]any
			if err := c.Look(context.Background(), "functions", &all); err != nil || len(all) == 0 {
				return fmt.Errorf("%d functions (%v)", len(all), err)
			}
			return nil
		})
		if z == "core" {
			usesForeignTrees(t, "core", "edge", c)
		}
		wg.Go(func() {
			tick := time.NewTicker(10 * time.Millisecond)
			defer tick.Stop()
			for ctx.Err() == nil {
				<-tick.C
				if _, err := c.Invoke(context.Background(), client.Invocation{Function: "noop"}); err != nil {
					t.Errorf("call in %s: %v", z, err)
					return
				}
			}
		})
	}
	status := func() (st globald.Status, err error) {
		return st, gateways["edge"].Look(context.Background(), "zones", &st)
	}
	var first globald.Status
	polltest.NoError(t, "a pool of both zones in use", func() (err error) {
		if first, err = status(); err != nil {
			return err
		}
		if first.Pool.Trees["edge"] == 0 || first.Pool.Trees["core"] == 0 {
			return fmt.Errorf("pool version %d has trees %v", first.Pool.Version, first.Pool.Trees)
		}
		var m admin.ModelView
		if err := gateways["edge"].Look(context.Background(), "model", &m); err != nil {
			return err
		}
		if m.Stats.Version == 0 {
			return errors.New("edge has adopted no version")
		}
		return nil
	})
	s.procs[first.Leader].kill()
	polltest.NoError(t, "merging under a new leader", func() error {
		st, err := status()
		if err != nil {
			return err
		}
		if st.Leader == first.Leader || st.Pool.Version <= first.Pool.Version {
			return fmt.Errorf("leader %s, pool version %d (was %d)", st.Leader, st.Pool.Version, first.Pool.Version)
		}
		return nil
	})
	polltest.NoError(t, "the new pool in use", func() error {
		var m admin.ModelView
		if err := gateways["core"].Look(context.Background(), "model", &m); err != nil {
			return err
		}
		if m.Stats.Version <= first.Pool.Version {
			return fmt.Errorf("core uses version %d", m.Stats.Version)
		}
		return nil
	})
}
