package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/soaktest"
)

// peakMB returns the most memory that a process has had.
func (p *proc) peakMB(t *testing.T) (mb int) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	_, line, _ := strings.Cut(string(status), "VmHWM:")
	if _, scanErr := fmt.Sscan(line, &mb); err != nil || scanErr != nil {
		t.Fatal(err, scanErr)
	}
	return mb >> 10
}

// shortCalls returns the median and the 99th percentile of 3,000 calls, one at a time on one connection.
func shortCalls(t *testing.T, v visitor) (p50, p99 time.Duration) {
	t.Helper()
	transport := &http.Transport{DialContext: v.dial}
	defer transport.CloseIdleConnections()
	took := make([]time.Duration, 3000)
	for i := range took {
		began := time.Now()
		resp, err := transport.RoundTrip(v.request(http.MethodGet, "/instance", nil))
		if err != nil {
			t.Fatal(err)
		}
		if body, _ := io.ReadAll(resp.Body); resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", resp.Status, body)
		}
		took[i] = time.Since(began)
	}
	slices.Sort(took)
	return took[len(took)/2], took[len(took)*99/100]
}

// It logs the figures for web servers in docs/evidence/measurements.md.
func TestLargeBodiesAndManyConnections(t *testing.T) {
	soaktest.Only(t, "TestWebServerBehindRubato and TestStreamsFromFirstToLastByte use fewer bytes and connections")
	for _, zone := range []string{"core", "edge"} {
		t.Run("gateway in "+zone, func(t *testing.T) {
			s := newSystem(t)
			s.globals(1)
			gateways := map[string]string{"core": s.zone("core", "core", "core-s1"),
				"edge": s.zone("edge", "edge", "edge-s1")}
			s.node("core", "core-n1", 2)
			nodesUp(t, connect(t, "default", gateways["core"]), 1)
			deployWeb(t, []string{gateways["core"], gateways["edge"]}, "--only-zone", "core", "--run-timeout", "10m")
			for _, gateway := range gateways {
				defer clustertest.WantNoLeaks(t, connect(t, "default", gateway), "g1")
			}
			v := visit(gateways[zone])
			shortCalls(t, v)
			transferGiB(t, s, v)

			p50, p99 := shortCalls(t, v)
			t.Logf("short calls alone: median %v, p99 %v", p50, p99)
			sockets := make([]*websocket.Conn, 1000)
			for i := range sockets {
				var err error
				if sockets[i], err = v.socket(t); err != nil {
					t.Fatal(i, err)
				}
			}
			for range 5 { // the first rounds see connections that have just begun
				p50, p99 = shortCalls(t, v)
				t.Logf("short calls beside %d WebSockets: median %v, p99 %v", len(sockets), p50, p99)
			}
			for _, conn := range sockets {
				if err := echoes(conn, "still there?"); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func transferGiB(t *testing.T, s *system, v visitor) {
	before := map[string]int{}
	for name, p := range s.procs {
		before[name] = p.peakMB(t)
	}
	began := time.Now()
	if err := v.upload(1 << 30); err != nil {
		t.Fatal(err)
	}
	t.Logf("upload of 1 GiB: %v", time.Since(began))
	began = time.Now()
	resp, err := v.do(v.request(http.MethodGet, fmt.Sprint("/respond?bytes=", 1<<30), nil))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if n, err := io.Copy(io.Discard, resp.Body); n != 1<<30 || err != nil {
		t.Fatalf("downloaded %d bytes: %v", n, err)
	}
	t.Logf("download of 1 GiB: %v", time.Since(began))
	for name, p := range s.procs {
		after := p.peakMB(t)
		if t.Logf("peak memory of %s: %d MB before, %d MB after", name, before[name], after); after > before[name]+128 {
			t.Errorf("%s has held a large part of the bodies", name)
		}
	}
}
