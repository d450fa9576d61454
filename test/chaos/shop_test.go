//go:build integration

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// declinedCharges is how often the shop charges a declined card: app.yaml has two retries.
	declinedCharges = 3
	// maxCharging is the concurrency limit in app.yaml, for both zones together.
	maxCharging = 2 * 2
	// chargeTime makes charges last long enough to reach that limit, and to be running when a leader is killed.
	chargeTime = 150 * time.Millisecond
)

// shopLedger is what the functions of examples/shop report, and what its API has accepted.
type shopLedger struct {
	mu             sync.Mutex
	runs           map[string]map[string]int // by step, then by order or tick
	declined       map[string]bool           // by accepted order
	charging, peak int                       // charges in progress; their maximum
}

func (l *shopLedger) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var line struct{ Step, Order, Tick string }
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := json.NewDecoder(r.Body).Decode(&line); err != nil || l.runs[line.Step] == nil {
		http.Error(w, "not a line of the ledger", http.StatusBadRequest)
		return
	}
	l.runs[line.Step][line.Order+line.Tick]++
	if line.Step == "charge" {
		l.charging++
		l.peak = max(l.peak, l.charging)
		l.mu.Unlock()
		pause(chargeTime)
		l.mu.Lock()
		l.charging--
	}
}

// order places an order. It fails if it meets a gateway that is being killed, and may then run nevertheless.
func (l *shopLedger) order(gateway, card string) {
	r, err := http.PostForm(gateway+"/function/api/orders", url.Values{"item": {"tea"}, "card": {card}})
	if err != nil {
		return
	}
	defer func() { _ = r.Body.Close() }()
	var accepted struct{ Order string }
	if r.StatusCode == http.StatusAccepted && json.NewDecoder(r.Body).Decode(&accepted) == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.declined[accepted.Order] = card == "declined"
	}
}

// checkOrders returns how many orders have failed for good, or an error unless each step has run exactly once.
func (l *shopLedger) checkOrders() (failed int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	orders := map[string]bool{}
	for order := range l.declined {
		orders[order] = true
	}
	for order := range l.runs["charge"] {
		orders[order] = true
	}
	for order := range orders {
		declined, accepted := l.declined[order]
		switch got := [2]int{l.runs["charge"][order], l.runs["ship"][order]}; {
		case got == [2]int{1, 1} && !declined:
		case got == [2]int{declinedCharges, 0} && (declined || !accepted):
			failed++
		default:
			err = errors.Join(err, fmt.Errorf("order %s (accepted %v, declined %v): charged %d times, shipped %d times",
				order, accepted, declined, got[0], got[1]))
		}
	}
	return failed, err
}

// checkTicks returns an error unless there was exactly one tick in each second between two times.
func (l *shopLedger) checkTicks(after, until time.Time) (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for at := after.Truncate(time.Second).Add(time.Second); at.Before(until); at = at.Add(time.Second) {
		if tick := at.UTC().Format(time.RFC3339); l.runs["report"][tick] != 1 {
			err = errors.Join(err, fmt.Errorf("the tick at %s ran %d times", tick, l.runs["report"][tick]))
		}
	}
	return err
}

// balancer sends each request to a random gateway.
func (c *cluster) balancer() http.Handler {
	gateways := slices.Concat(c.zones[0].gateways, c.zones[1].gateways)
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: strings.TrimPrefix(gateways[rand.IntN(len(gateways))], "http://")})
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
}

// command runs rubato at the first gateway.
func (c *cluster) command(t *testing.T, stdin io.Reader, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), c.rubato, args...)
	cmd.Env, cmd.Stdin, cmd.Stderr = c.clientEnv(), stdin, t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("rubato %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// applyShop applies a copy of the example with the test's addresses and a tick each second. It pins the last step, so
// that some of its calls are forwarded.
func (c *cluster) applyShop(t *testing.T, gateway, ledger string) {
	dir := t.TempDir()
	file := filepath.Join(dir, "app.yaml")
	if err := os.CopyFS(dir, os.DirFS("../../examples/shop")); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	changed := strings.NewReplacer(
		"GATEWAY_URL: http://127.0.0.1:7070", "GATEWAY_URL: "+gateway, `LEDGER_URL: ""`, "LEDGER_URL: "+ledger,
		`cron: "*/5 * * * *"`, "cron: \"@every 1s\"\n    overlap: true",
		"handler: ship.handler", "handler: ship.handler\n    only-zone: core",
	).Replace(string(text))
	if strings.Contains(changed, "127.0.0.1:7070") {
		t.Fatal("the example still calls the default gateway")
	}
	if err := os.WriteFile(file, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
	c.command(t, strings.NewReader("test_key"), "secret", "set", "PAYMENT_KEY")
	c.command(t, nil, "apply", "-f", file, "--yes")
}

// The leaders are killed again and again while examples/shop takes orders. By the functions' own ledger, every tick,
// retry and step runs, and none twice. Each declined order leaves one dead letter, and the limit holds.
func testShopSurvivesKilledLeaders(t *testing.T) {
	c := newCluster(t, options{nodesLive: true, secrets: true})
	l := &shopLedger{runs: map[string]map[string]int{"charge": {}, "ship": {}, "report": {}}, declined: map[string]bool{}}
	ledger, gateway := httptest.NewServer(l), httptest.NewServer(c.balancer())
	defer ledger.Close()
	defer gateway.Close()
	c.applyShop(t, gateway.URL, ledger.URL)
	applied := time.Now()

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var customers sync.WaitGroup
	for _, card := range []string{"valid", "valid", "declined"} {
		customers.Go(func() {
			for range tasks.Poll(ctx, 250*time.Millisecond) {
				l.order(gateway.URL, card)
			}
		})
	}
	faults, turn := &load{c: c}, 0
	err := every(1300*time.Millisecond, 8, func() error { // not in step with the ticks
		turn++
		return killLeaders(faults, c.zones[turn%2])
	})
	stop()
	customers.Wait()
	if err != nil {
		t.Fatal(err)
	}

	ended, failed := time.Now(), 0
	complete := func() error {
		if failed, err = l.checkOrders(); err != nil {
			return err
		}
		var letters []json.RawMessage
		if err := json.Unmarshal(c.command(t, nil, "dead-letters", "-o", "json"), &letters); err != nil {
			return err
		}
		if len(letters) != failed {
			return fmt.Errorf("%d dead letters of %d failed orders", len(letters), failed)
		}
		return l.checkTicks(applied, ended)
	}
	if err := poller.Wait("complete", complete); err != nil {
		t.Fatal(err)
	}
	// A call that a killed leader had not removed from the queue resumes within 5 s, and could run again then.
	ended = ended.Add(7 * time.Second)
	if err := poller.Wait("complete after redeliveries", complete); err != nil {
		t.Fatal(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.peak > maxCharging {
		t.Errorf("%d charges ran concurrently, want at most %d", l.peak, maxCharging)
	}
	if len(l.declined) < 10 || failed == 0 {
		t.Errorf("only %d orders were accepted, and %d failed", len(l.declined), failed)
	}
	t.Logf("%d accepted orders, %d dead letters, %.0f ticks, up to %d concurrent charges",
		len(l.declined), failed, ended.Sub(applied).Seconds(), l.peak)
}
