//go:build integration

package chaos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

const (
	databaseFault = "database"
	// Each burst has more calls than a zone has slots, so some overflow. The zone alone could still run all in time.
	burstCalls, burstInterval = slots + 6, 3 * time.Second
	queryTime, callerTimeout  = 600 * time.Millisecond, 5 * time.Second
	// outageTime is shorter than the first ejection, so that the next probe succeeds.
	outageTime = 25 * time.Second
	// maxLostCalls is what one healthy zone may lose in an outage, of about 120 calls: the overflow of the two bursts
	// that leave before a hang shows, and a few probes.
	maxLostCalls = 2*(burstCalls-slots) + 4
)

// database serves all zones, but can fail or hang for one. The path of a query is the zone of its caller.
type database struct {
	sickZone, sickAddress string
	state                 atomic.Value             // "works", "fails" or "hangs"
	forwarded             map[string]*atomic.Int64 // queries from the sick zone, by the region of their callers
}

func (d *database) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	isSick := strings.HasPrefix(r.RemoteAddr, d.sickAddress+":")
	if n := d.forwarded[r.URL.Path[1:]]; isSick && n != nil {
		n.Add(1)
	}
	switch state := d.state.Load(); {
	case isSick && state == "fails":
		w.WriteHeader(http.StatusInternalServerError)
	case isSick && state == "hangs":
		<-r.Context().Done()
	default:
		pause(queryTime)
	}
}

// joinShop adds a joined site of one machine to running regions.
func (c *cluster) joinShop() error {
	m, err := newMachine(len(c.hosts))
	if err != nil {
		return err
	}
	c.hosts["shop-1"] = m
	if err := c.init("add", "--site", "shop", "--tenants", "main", "shop-1="+m.addr); err != nil {
		return err
	}
	if err := c.join("shop-1", strings.NewReplacer()); err != nil {
		return err
	}
	if _, err := c.startZone("shop", m.addr); err != nil {
		return err
	}
	return c.zones[len(c.zones)-1].serving()
}

// doctorNames returns nil if doctor reports the function's outage in this zone and no other, or with "" in none.
func (c *cluster) doctorNames(zone string) error {
	cmd := exec.Command(c.rubato, "doctor")
	cmd.Env = c.clientEnv()
	out, _ := cmd.CombinedOutput() // a finding changes the exit code
	text := strings.Join(strings.Fields(string(out)), " ")
	const finding = `: function "main/orders" fails or hangs`
	switch n := strings.Count(text, finding); {
	case n == 0 && zone == "", n == 1 && strings.Contains(text, "PROBLEM zone "+zone+finding):
		return nil
	}
	return errors.New(string(out))
}

// bursts counts the calls of one zone's callers.
type bursts struct{ calls, lost atomic.Int64 }

func (b *bursts) run(ctx context.Context, z *zone, size int, databaseURL string) {
	inv := client.Invocation{Function: "orders", Payload: fmt.Appendf(nil, `{"database":"%s/%s"}`, databaseURL, z.name)}
	var callers sync.WaitGroup
	defer callers.Wait()
	for range tasks.Poll(ctx, burstInterval) {
		for range size {
			callers.Go(func() {
				ctx, cancel := context.WithCancel(ctx) // like most callers, it sends no deadline
				defer cancel()
				defer time.AfterFunc(callerTimeout, cancel).Stop()
				_, err := z.at(0, 1).Invoke(ctx, inv)
				b.calls.Add(1)
				if err != nil {
					b.lost.Add(1)
				}
			})
		}
	}
}

// Two regions and a joined site overflow. The database fails, and later hangs, in the only region with free capacity.
func testDatabaseOfOneRegion(t *testing.T) {
	if !inside() {
		needtest.Lacks(t, "root, to make networks")
	}
	c := newCluster(t, options{regions: true, wholeSlots: true})
	// The instant calls with which the cluster has checked "ledger" would distort the measured speeds of zones.
	if err := c.deployLedger("deploy", "orders"); err != nil {
		t.Fatal(err)
	}
	if err := c.joinShop(); err != nil {
		t.Fatal(err)
	}
	db := &database{sickZone: "eu", sickAddress: c.hosts["eu-1"].addr}
	db.forwarded = map[string]*atomic.Int64{"us": {}, "ap": {}} // the site may prefer another region
	ln, err := net.Listen("tcp", hub+":0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	defer func() { _ = ln.Close() }()
	running.Go(func() { _ = http.Serve(ln, db) })
	callers := make([]bursts, len(c.zones))
	for i, z := range c.zones {
		size := burstCalls
		if z.name == db.sickZone {
			size = 1
		}
		running.Go(func() { callers[i].run(t.Context(), z, size, "http://"+ln.Addr().String()) })
	}
	patient := polltest.Poller{Timeout: 6 * time.Minute, Interval: time.Second} // beyond the longest ejection
	heal := func() {
		began := time.Now()
		db.state.Store("works")
		for _, n := range db.forwarded {
			n.Store(0)
		}
		patient.NoError(t, "more calls than probes are forwarded", func() error {
			for region, n := range db.forwarded {
				if n.Load() < slots {
					return fmt.Errorf("only %d of %s", n.Load(), region)
				}
			}
			return nil
		})
		t.Logf("the database works: both regions forward after %v", time.Since(began).Round(time.Second))
		patient.NoError(t, "doctor names no zone", func() error { return c.doctorNames("") })
	}
	heal()
	for _, state := range []string{"fails", "hangs"} {
		db.state.Store(state)
		pause(outageTime)
		poller.NoError(t, "doctor names the zone", func() error { return c.doctorNames(db.sickZone) })
		heal()
		for i, z := range c.zones {
			lost := callers[i].lost.Swap(0)
			calls := callers[i].calls.Swap(0)
			t.Logf("the database %s: %s lost %d of %d calls", state, z.name, lost, calls)
			if z.name != db.sickZone && lost > maxLostCalls {
				t.Errorf("%s may lose at most %d", z.name, maxLostCalls)
			}
		}
	}
}
