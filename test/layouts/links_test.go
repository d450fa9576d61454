//go:build links

package layouts

import (
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

var (
	hubRelease  = flag.String("hub-release", "", "commit that the hub runs in the tests of links (default: this tree)")
	siteRelease = flag.String("site-release", "", "commit that the site runs in the tests of links (default: this tree)")
)

var (
	thinLink = relay.Shape{RTT: 40 * time.Millisecond, UpMbps: 2, DownMbps: 2, Buffer: 100 * time.Millisecond}
	fastLink = relay.Shape{RTT: 40 * time.Millisecond, UpMbps: 200, DownMbps: 200, Buffer: 100 * time.Millisecond}
)

// largeBytes takes 8 s on thinLink. A call in these tests waits about 2 s at most for a slot at its site.
const largeBytes = 2_000_000

func TestLinkKnownToBeThinMovesNoKeys(t *testing.T) {
	t.Parallel()
	s := newLinkedShop(t, 2)
	s.deploy("app", "--env RUN=0.3 --env LOAD=0.1")
	s.deploy("upload", "--only-zone main")
	s.play(callers{function: "app", count: 1, calls: 30, keys: 12})
	s.link.SetShape(thinLink)
	s.play(callers{function: "upload", count: 1, calls: 1, bytes: largeBytes}) // measures the link

	// While an upload drains, each quote for the link is better than the last. That is no reason to move a key.
	var uploads sync.WaitGroup
	uploads.Go(func() { s.play(callers{function: "upload", count: 1, calls: 2, bytes: largeBytes}) })
	got := s.play(callers{function: "app", count: 12, calls: 120, keys: 12, bytes: largeBytes})
	uploads.Wait()
	if got.atHub > 0 {
		t.Errorf("%d calls crossed the link, want none", got.atHub)
	}
}

func TestLinkOfUnknownSpeedTakesFewLargeCalls(t *testing.T) {
	t.Parallel()
	s := newLinkedShop(t, 2)
	s.deploy("app", "--env RUN=0.5")
	s.awaitOverflow("app")
	s.link.SetShape(thinLink)

	got := s.play(callers{function: "app", count: 10, calls: 60, bytes: largeBytes})
	if got.atHub > 2 {
		t.Errorf("%d calls crossed the link, want one that measures it, and at most one retry of the link", got.atHub)
	}
}

func TestLinkThatIsFastTakesLargeCallsBesideALongFirstOne(t *testing.T) {
	t.Parallel()
	s := newLinkedShop(t, 2)
	s.deploy("app", "--env RUN=0.5")
	s.deploy("long", "--only-zone main --run-timeout 1m --isolation process") // it reaches the test's loopback
	s.awaitOverflow("app")
	release := s.holdLargeCall("long")
	defer release()

	got := s.play(callers{function: "app", count: 10, calls: 60, bytes: largeBytes})
	if got.atHub < got.calls/10 { // none would, if the site waited for the first call's response
		t.Errorf("%d of %d calls crossed the link, want at least a tenth", got.atHub, got.calls)
	}
}

func TestLinkTakesKeysToAFasterHub(t *testing.T) {
	t.Parallel()
	const times = "--env START=1 --env LOAD=0.3 --env RUN=0.04 --env SHOP_FACTOR=7"
	s := newLinkedShop(t, 8)
	s.deploy("app", times)
	s.deploy("pinned", times+" --only-zone shop")

	var baseline tally
	var pinned sync.WaitGroup
	pinned.Go(func() {
		s.play(callers{function: "pinned", count: 1, calls: 100, keys: 8})
		baseline = s.play(callers{function: "pinned", count: 1, calls: 50, keys: 8})
	})
	s.play(callers{function: "app", count: 1, calls: 200, keys: 8})
	got := s.play(callers{function: "app", count: 1, calls: 50, keys: 8})
	pinned.Wait()
	if got.mean() > baseline.mean()/2 {
		t.Errorf("calls take %v, want at most half of the %v at the site", got.mean(), baseline.mean())
	}
}

const sleepingHandler = `import os, time, urllib.request
at_shop = os.environ.get("RUBATO_CURRENT_SITE") == "shop"
factor = float(os.environ.get("SHOP_FACTOR", 1)) if at_shop else 1
loaded = {""}
def spend(phase):
    time.sleep(factor * float(os.environ.get(phase, 0)))
spend("START")
def handler(event, context):
    if event["key"] not in loaded:
        spend("LOAD")
        loaded.add(event["key"])
    spend("RUN")
    if event["await"]:
        urllib.request.urlopen(event["await"]).close()
`

// event is the payload of sleepingHandler.
type event struct {
	Key     string `json:"key"`
	Await   string `json:"await"` // a URL whose response the call waits for
	Padding []byte `json:"padding"`
}

// padding returns data that takes this many bytes in JSON. It is random, since NATS compresses the link.
func padding(bytes int) []byte {
	data := make([]byte, bytes*3/4)
	_, _ = rand.Read(data)
	return data
}

// linkedShop is a joined site whose link to an idle hub begins as fastLink.
type linkedShop struct {
	*machine
	link *relay.Relay
}

func newLinkedShop(t *testing.T, slots int) *linkedShop {
	c := newCluster(t)
	hub := c.machines["hub"]
	if *hubRelease != "" {
		hub.program = progtest.Release(t, *hubRelease)
	}
	c.start()
	listener, err := net.Listen("tcp", hub.address+":0")
	must(t, err)
	link := relay.New(listener, hub.address+":7422")
	t.Cleanup(link.Close)
	link.SetShape(fastLink)
	shop := c.addShop("shop", "--hub", link.Addr())
	if *siteRelease != "" {
		shop.program = progtest.Release(t, *siteRelease)
	}
	hub.kill() // for the first site's port
	hub.launch("--slots=16", "--node.min_isolation=process")
	shop.launch("--by_use=false", fmt.Sprint("--slots=", slots)) // otherwise calls that sleep would not fill it
	c.start()
	hub.see("nodes", "live")
	c.write("code/handler.py", sleepingHandler)
	return &linkedShop{shop, link}
}

func (s *linkedShop) deploy(function, flags string) {
	s.machines["hub"].do(fmt.Sprintf("deploy %s code/handler.py --anywhere=false %s", function, flags))
	s.see("POST /v1/functions/"+function+`/invoke {"key": "", "await": ""}`, "")
}

// awaitOverflow waits until small calls overflow to the hub. They do not measure the link's speed.
func (s *linkedShop) awaitOverflow(function string) {
	poller.NoError(s.t, "calls overflow", func() error {
		if got := s.play(callers{function: function, count: 10, calls: 20}); got.atHub < got.calls/3 {
			return fmt.Errorf("%d calls ran at the hub", got.atHub)
		}
		return nil
	})
}

// holdLargeCall returns once a large call runs. That call completes only with release.
func (s *linkedShop) holdLargeCall(function string) (release func()) {
	running := make(chan struct{}, 1)
	released := make(chan struct{})
	gate := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		running <- struct{}{}
		<-released
	}))
	s.t.Cleanup(gate.Close)
	result := make(chan error, 1)
	go func() {
		_, err := s.invoke(function, event{Await: gate.URL, Padding: padding(largeBytes)})
		result <- err
	}()
	select {
	case <-running:
	case err := <-result:
		close(released)
		s.t.Fatal("the held call has returned:", err)
	}
	return func() {
		close(released)
		must(s.t, <-result)
	}
}

func (s *linkedShop) invoke(function string, e event) (zone string, err error) {
	payload, err := json.Marshal(e)
	if err != nil {
		return "", err
	}
	header := http.Header{}
	if e.Key != "" {
		header.Set("X-Affinity-Key", e.Key)
	}
	r, err := s.send(s.server, "POST", "/v1/functions/"+function+"/invoke", header, payload)
	if err == nil && r.status != http.StatusOK {
		err = fmt.Errorf("call %s: %v", function, r)
	}
	return r.header.Get("X-Zone"), err
}

// callers is a closed-loop load, so a busy host does not lengthen the site's queue.
type callers struct {
	function string
	count    int // concurrent callers
	calls    int // of all callers
	keys     int // affinity keys to draw from; 0 means none
	bytes    int // of each request
}

type tally struct {
	calls, atHub int
	sum, slowest time.Duration
}

func (t tally) mean() time.Duration { return (t.sum / time.Duration(t.calls)).Round(time.Millisecond) }

// play sends a load to the site. A failed call fails the test.
func (s *linkedShop) play(load callers) (got tally) {
	var sent atomic.Int64
	var mu sync.Mutex
	var all sync.WaitGroup
	for caller := range load.count {
		all.Go(func() {
			rng := mathrand.New(mathrand.NewPCG(1, uint64(caller)))
			for sent.Add(1) <= int64(load.calls) {
				e := event{Padding: padding(load.bytes)}
				if load.keys > 0 {
					e.Key = fmt.Sprint("key", rng.IntN(load.keys))
				}
				began := time.Now()
				zone, err := s.invoke(load.function, e)
				took := time.Since(began)
				if err != nil {
					s.t.Error(err)
				}
				mu.Lock()
				got.add(zone, took)
				mu.Unlock()
			}
		})
	}
	all.Wait()
	s.t.Logf("%+v: %d at the hub, mean %v, slowest %v", load, got.atHub, got.mean(), got.slowest.Round(time.Millisecond))
	return got
}

func (t *tally) add(zone string, took time.Duration) {
	t.calls++
	t.sum += took
	t.slowest = max(t.slowest, took)
	if zone == "main" {
		t.atHub++
	}
}
