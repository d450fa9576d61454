package daemons_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/lambda"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// floods are the things that tenants share, and how one of them uses each up. send makes one request and returns its
// status. Many requests run at once, until one is refused, or if answered is set, until this many have been answered.
var floods = []struct {
	name     string
	answered int64
	send     func(ctx context.Context, loud *neighbour) (status int)
}{
	{"waiting calls", 0, func(ctx context.Context, loud *neighbour) int {
		return loud.invoke(ctx, "work").status
	}},
	{"waiting calls with a high priority", 0, func(ctx context.Context, loud *neighbour) int {
		return loud.invoke(ctx, "work", "X-Priority", "9").status
	}},
	{"memory for payloads", 0, func(ctx context.Context, loud *neighbour) int {
		return loud.do(ctx, "POST", "functions/f/invoke", io.MultiReader(strings.NewReader(strings.Repeat(" ", 512<<10)),
			endless{ctx})).status
	}},
	{"decisions", 4 * keptDecisions, func(ctx context.Context, loud *neighbour) int {
		return loud.invoke(ctx, "work").status
	}},
	{"requests for logs", 0, func(ctx context.Context, loud *neighbour) int {
		return loud.do(ctx, "GET", "functions/f/logs", nil).status
	}},
	{"asynchronous calls", 0, func(ctx context.Context, loud *neighbour) int {
		return loud.invoke(ctx, "work", "Prefer", "respond-async").status
	}},
}

// A tenant uses up what all share. Another one, with a call at a time, notices nothing: each call is accepted and
// answered, its output is there, and a call that runs all the time is found.
//
// It is not parallel: on a busy host, the floods would starve the clusters of other tests in this process.
func TestFloodsLeaveRoomForOthers(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	loud, quiet := neighbours(ctx, t)
	for _, f := range floods {
		t.Run(f.name, func(t *testing.T) {
			held := quiet.invoke(ctx, "hold", "Prefer", "respond-async").id
			quiet.awaitGet(ctx, t, "invocations/"+held+"/explain", func(a answer) bool { return a.status == http.StatusOK })
			quiet.invoke(ctx, "work") // it ends after the one that is held has begun
			defer flood(ctx, t, func(ctx context.Context) int { return f.send(ctx, loud) }, f.answered)()
			for range 3 {
				now, later := quiet.invoke(ctx, "work"), quiet.invoke(ctx, "work", "Prefer", "respond-async")
				if now.status != http.StatusOK || later.status != http.StatusAccepted {
					t.Fatalf("calls: %v, asynchronous: %v", now, later)
				}
				quiet.awaitGet(ctx, t, "invocations/"+later.id, func(a answer) bool {
					return strings.Contains(a.body, `"done"`)
				})
				logs := quiet.do(ctx, "GET", "functions/f/logs", nil)
				if !strings.Contains(logs.body, now.id) || !strings.Contains(logs.body, later.id) {
					t.Errorf("no output of %s and %s: %v", now.id, later.id, logs)
				}
				if a := quiet.do(ctx, "GET", "invocations/"+held+"/explain", nil); a.status != http.StatusOK {
					t.Errorf("a call that runs: %v", a)
				}
			}
			if a := quiet.do(ctx, "DELETE", "invocations/"+held, nil); a.status != http.StatusAccepted {
				t.Errorf("cancel: %v", a)
			}
			quiet.awaitGet(ctx, t, "invocations/"+held, func(a answer) bool { return strings.Contains(a.body, `"canceled"`) })
		})
	}
}

// senders is how many requests a flood sends at once: more than may wait and run, but less than an eighth of the
// asynchronous calls, since a gateway counts a call only when it has been stored.
const senders = 24

// flood sends many requests at once, and returns when they have used up what they need. They go on until stop.
func flood(ctx context.Context, t *testing.T, send func(context.Context) (status int), enough int64) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	full := make(chan struct{})
	var once sync.Once
	var answered atomic.Int64
	var all sync.WaitGroup
	for range senders {
		all.Go(func() {
			tick := time.NewTicker(100 * time.Millisecond) // refused requests leave time for others on a small machine
			defer tick.Stop()
			for ctx.Err() == nil {
				refused := send(ctx) == http.StatusTooManyRequests
				if n := answered.Add(1); refused && enough == 0 || enough > 0 && n >= enough {
					once.Do(func() { close(full) })
				}
				if refused {
					<-tick.C
				}
			}
		})
	}
	select {
	case <-full:
	case <-ctx.Done():
		t.Error("the flood uses up nothing")
	}
	return func() { cancel(); all.Wait() }
}

// endless is a body that goes on until ctx ends.
type endless struct{ ctx context.Context }

func (e endless) Read([]byte) (int, error) {
	<-e.ctx.Done()
	return 0, e.ctx.Err()
}

// keptDecisions is how many decisions the cluster remembers.
const keptDecisions = 64

// neighbours starts a small cluster for two tenants. Each has the function f.
func neighbours(ctx context.Context, t *testing.T) (loud, quiet *neighbour) {
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zones, o.Nodes, o.Schedulers, o.Coordinators = o.Zones[:1], 1, 1, 1
	o.Zone.Zone.Sched.MaxWaiting, o.Zone.Zone.Sched.Records = 16, keptDecisions
	o.Zone.Async.MaxPending, o.Zone.Async.MaxRunning = 400, 32
	o.Zone.Gateway.MaxBodyBytes = 2 * api.MaxPayloadBytes
	o.Zone.Gateway.Tokens = []gateway.Token{
		{Token: tokenOf + "loud", Tenant: "loud"}, {Token: tokenOf + "quiet", Tenant: "quiet"},
	}
	cl := startCluster(ctx, t, o)
	art := []byte("#!/proc/self/exe " + flooded + "\n") // the program of this test, see TestMain
	sum := sha256.Sum256(art)
	digest := hex.EncodeToString(sum[:])
	join := func(tenant string) *neighbour {
		n := &neighbour{door: cl.GatewayURL("edge"), token: tokenOf + tenant}
		n.http.Transport = &http.Transport{MaxIdleConnsPerHost: senders}
		t.Cleanup(n.http.CloseIdleConnections)
		c, err := client.New([]string{n.door}, client.WithToken(n.token))
		if err != nil {
			t.Fatal(err)
		}
		if err := c.PutArtifact(ctx, digest, int64(len(art)), reader(art)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Deploy(ctx, client.Function{
			Name: "f", Runtime: api.RuntimeProcess, Artifact: digest, MemoryMB: 256, TimeoutMs: 300_000,
		}, ""); err != nil {
			t.Fatal(err)
		}
		return n
	}
	return join("loud"), join("quiet")
}

// flooded is the first argument of a program that runs the function of this test.
const flooded = "function-of-neighbours"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == flooded {
		lambda.Start(work)
	}
	functions.Serve(os.Args[1:])
	os.Exit(m.Run())
}

// work prints its payload. Then it takes 10 ms, or if it shall hold, until somebody stops it.
func work(ctx context.Context, what string) error {
	fmt.Println(what)
	end := time.After(10 * time.Millisecond)
	if what == "hold" {
		end = nil
	}
	select {
	case <-end:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// tokenOf begins the token of a tenant. Its name follows.
const tokenOf = "the-token-of-"

// neighbour is a tenant.
type neighbour struct {
	door, token string
	http        http.Client
}

type answer struct {
	status   int // 0: none
	id, body string
}

func (n *neighbour) do(ctx context.Context, method, path string, body io.Reader, header ...string) answer {
	req, err := http.NewRequestWithContext(ctx, method, n.door+"/v1/"+path, body)
	if err != nil {
		return answer{body: err.Error()}
	}
	req.Header.Set("Authorization", "Bearer "+n.token)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := n.http.Do(req)
	if err != nil {
		return answer{body: err.Error()}
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return answer{body: err.Error()}
	}
	return answer{resp.StatusCode, resp.Header.Get("X-Request-Id"), string(b)}
}

func (n *neighbour) invoke(ctx context.Context, what string, header ...string) answer {
	return n.do(ctx, "POST", "functions/f/invoke", strings.NewReader(`"`+what+`"`), header...)
}

// awaitGet repeats a GET until the response is as wanted.
func (n *neighbour) awaitGet(ctx context.Context, t *testing.T, path string, wanted func(answer) bool) {
	t.Helper()
	polltest.NoError(t, path, func() error {
		if a := n.do(ctx, "GET", path, nil); !wanted(a) {
			return fmt.Errorf("got %v", a)
		}
		return nil
	})
}
