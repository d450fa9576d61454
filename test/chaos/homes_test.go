//go:build integration

package chaos

import (
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// rareFunctions is how many copies of the ledger keep each one rare under the load of a fault. It shares no factor
// with the periods of the kinds of calls.
const rareFunctions = 47

const haproxyFault = "homes/haproxy"

// ledgerName returns the function for the n-th call.
func (c *cluster) ledgerName(n int) string {
	if c.copies == 0 {
		return "ledger"
	}
	return fmt.Sprint("ledger", n%c.copies)
}

// startSiblings follows docs/guides/scale.md, with one machine in each zone.
func (c *cluster) startSiblings() error {
	c.network = randomNetwork()
	var machines []string
	for i := 1; i <= c.siblings; i++ {
		machines = append(machines, fmt.Sprintf("eu%d/eu%[1]d-1=%s%[1]d", i, c.network))
	}
	hub := c.network + "100"
	// The region gets one server, so that eight zones fit on a small host.
	if err := c.init("h="+hub, "--host", c.network+"200", "--host", "rubato.example.com",
		"--region", "eu:"+machines[0]); err != nil {
		return err
	}
	if err := c.init("add", "--region", "eu:"+strings.Join(machines[1:], ",")); err != nil {
		return err
	}
	for i := 1; i <= c.siblings; i++ {
		trust, err := c.startZone(fmt.Sprint("eu", i), fmt.Sprint(c.network, i))
		if err != nil {
			return err
		}
		c.trust = trust
	}
	c.hubServers = []*process{c.siteProcess("h", hub, c.trust)}
	return c.hubServers[0].start()
}

// startHAProxy runs the shipped configuration, with a copy of its first zone for each zone. The second and third
// gateway of each are down.
func startHAProxy(t *testing.T, c *cluster) *client.Client {
	read := func(path ...string) string {
		b, err := os.ReadFile(filepath.Join(path...))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	head, rest, _ := strings.Cut(read("../../deploy/haproxy/haproxy.cfg"), "  server eu1 ")
	head = head[strings.Index(head, "\ndefaults"):] // the global section needs the user of HAProxy's package
	server, _, _ := strings.Cut("  server eu1 "+rest, "\n")
	listen := rest[strings.Index(rest, "listen eu1"):strings.Index(rest, "listen eu2")]
	var servers, listens strings.Builder
	for i, z := range c.zones {
		r := strings.NewReplacer("eu1", z.name, "id 1", fmt.Sprint("id ", i+1),
			"10.0.1.1", fmt.Sprint(c.network, i+1), "10.0.1.", c.network+"20")
		servers.WriteString(r.Replace(server) + "\n")
		listens.WriteString(r.Replace(listen))
	}
	address, file := c.network+"200:8443", filepath.Join(c.dir, "haproxy.cfg")
	text := strings.NewReplacer(":443", address, "/etc/haproxy/rubato-ca.pem", c.admin("ca.pem"),
		"/etc/haproxy", c.dir, "/run/haproxy", c.dir).Replace(head + servers.String() + listens.String())
	public := read(c.dir, "eu1-1", "cert.pem") + read(c.dir, "eu1-1", "key.pem")
	p := &process{
		name: "haproxy", program: "haproxy", args: []string{"-db", "-f", file}, log: file + ".log",
		ready: "https://" + address + "/servingz", tls: &tls.Config{RootCAs: c.trust.RootCAs},
	}
	c.hubServers = append(c.hubServers, p) // so that it stops with the cluster
	err := errors.Join(os.WriteFile(file, []byte(text), 0o600),
		os.WriteFile(filepath.Join(c.dir, "public.pem"), []byte(public), 0o600), p.start(), p.up())
	if err != nil {
		t.Fatal(err)
	}
	front := newZone("", p.tls.Clone())
	front.gateways, front.token = []string{"https://" + address}, c.zones[0].token
	return front.at(0, 1)
}

func ledgerCall(function, key string, work time.Duration) client.Invocation {
	return client.Invocation{Function: function, Payload: fmt.Appendf(nil, `{"key":%q,"ms":%d}`, key, work.Milliseconds())}
}

// runsOf returns the executions of a call so far.
func runsOf(t *testing.T, c *cluster, key string) (found []run) {
	runs, err := readLedger(c.ledger())
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range runs {
		if r.key == key {
			found = append(found, r)
		}
	}
	return found
}

// Behind a load balancer, a rarely called function runs in one of eight zones. The test prints the figures of
// docs/evidence/scale.md. TestHomeZones in internal/daemons covers home zones in every run.
func testHomesBehindHAProxy(t *testing.T) {
	needtest.Programs(t, "haproxy")
	cold := map[string]int{}
	for _, homes := range []string{"false", "true"} {
		t.Run("home_zones="+homes, func(t *testing.T) {
			if homes == "false" {
				t.Setenv("RUBATO_SITE_SCHEDULER_ZONE_SCHEDULER_HOME_ZONES", homes)
			}
			c := newCluster(t, options{siblings: 8, copies: rareFunctions})
			front := startHAProxy(t, c)
			cold[homes] = callRarely(t, c, front)
			checkRetriesRunOnce(t, c, front, "retry")
			if homes == "true" {
				loseHome(t, c, front)
			}
		})
	}
	if 4*cold["true"] > cold["false"] {
		t.Errorf("cold calls by the setting: %v, want under a quarter with home zones", cold)
	}
}

// callRarely makes 1,000 calls of 20 ms, at 20 per second, and returns how many were cold.
func callRarely(t *testing.T, c *cluster, front *client.Client) (cold int) {
	popularity := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.01, 1, uint64(c.copies-1))
	var mu sync.Mutex
	var calls sync.WaitGroup
	var took []time.Duration
	var sum time.Duration
	places := map[string]bool{}
	_ = every(50*time.Millisecond, 1000, func() error {
		inv := ledgerCall(c.ledgerName(int(popularity.Uint64())), "rare", 20*time.Millisecond)
		calls.Go(func() {
			began := time.Now()
			res, err := front.Invoke(t.Context(), inv)
			if err != nil {
				t.Error(err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			took = append(took, time.Since(began))
			sum += time.Since(began)
			places[inv.Function+res.Header.Get("X-Zone")] = true
			if res.Header.Get("X-Start-Type") != api.SandboxWarm.String() {
				cold++
			}
		})
		return nil
	})
	calls.Wait()
	t.Logf("%d of %d calls were cold; %d pairs of function and zone; mean %v, p50 %v, p95 %v", cold, len(took),
		len(places), sum/time.Duration(max(len(took), 1)), quantile(took, 0.5), quantile(took, 0.95))
	return cold
}

// checkRetriesRunOnce needs the load balancer's hash if home zones are off.
func checkRetriesRunOnce(t *testing.T, c *cluster, front *client.Client, prefix string) {
	for i := range 24 {
		key := fmt.Sprint(prefix, i)
		inv := ledgerCall(c.ledgerName(i), key, 0)
		inv.IdempotencyKey = key
		for range 3 {
			err := poller.Wait("served: "+key, func() error {
				_, err := front.Invoke(t.Context(), inv)
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if n := len(runsOf(t, c, key)); n != 1 {
			t.Errorf("three calls with the key %s ran %d times", key, n)
		}
	}
}

// loseHome kills the last zone while it runs calls that the first one has accepted.
func loseHome(t *testing.T, c *cluster, front *client.Client) {
	origin, home := c.zones[0].at(0, 1), c.zones[len(c.zones)-1]
	function := ""
	for i := 0; i < c.copies && function == ""; i++ {
		res, err := origin.Invoke(t.Context(), ledgerCall(c.ledgerName(i), "find", 0))
		if err == nil && res.Header.Get("X-Zone") == home.name {
			function = c.ledgerName(i)
		}
	}
	const work = 8 * time.Second
	var calls sync.WaitGroup
	defer calls.Wait()
	id, err := origin.InvokeAsync(t.Context(), ledgerCall(function, "async", work))
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"async", "keyed", "plain"} {
		inv := ledgerCall(function, key, work)
		if key == "keyed" {
			inv.IdempotencyKey = key
		}
		if key != "async" {
			calls.Go(func() {
				_, err := origin.Invoke(t.Context(), inv)
				inDoubt := err != nil && strings.Contains(err.Error(), "may or may not have run")
				if key == "keyed" && err != nil || key == "plain" && !inDoubt {
					t.Errorf("the %s call: %v", key, err)
				}
			})
		}
		polltest.Until(t, key+" runs at home", func() bool {
			runs := runsOf(t, c, key)
			return len(runs) == 1 && runs[0].in(home.name)
		})
	}
	home.schedulers[0].kill()
	killed := time.Now()
	if _, err := origin.Invoke(t.Context(), ledgerCall(function, "new", 0)); err != nil {
		t.Logf("a call at the moment of the loss: %v", err)
	}
	calls.Wait()
	polltest.Until(t, "the asynchronous call succeeds", func() bool {
		st, err := origin.Result(t.Context(), id)
		return err == nil && st.State == "done" && st.Code == ""
	})
	for key, want := range map[string]int{"async": 2, "keyed": 2, "plain": 1} {
		runs := runsOf(t, c, key)
		t.Logf("the last run of the %s call began %v after the loss", key, runs[len(runs)-1].began.Sub(killed))
		if len(runs) != want {
			t.Errorf("the %s call ran %d times, want %d", key, len(runs), want)
		}
	}
	checkRetriesRunOnce(t, c, front, "after")
}
