package daemons_test

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// maxAllocations is for a call of a web server, from the gateway's socket to the sandbox's and back. About 70 are those
// of net/http. The margin is for the race detector, which empties pools.
const maxAllocations = 180

// Go counts allocations only for the whole process, so the test is not parallel. Background work can only add to a
// count, so the lowest of many counts is right however busy the machine is. Each count spans several calls, since the
// last allocations of a call can come after its response.
func TestAllocationsPerCall(t *testing.T) {
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zones, o.Nodes, o.Schedulers, o.Zone.Gateway.Auth = o.Zones[:1], 1, 1, "off"
	cl := startCluster(t.Context(), t, o)
	c, err := client.New([]string{cl.GatewayURL("edge")})
	must(t, err)
	code := functions.WebScript()
	f := client.Function{Name: "web", Runtime: api.RuntimeProcess, Artifact: api.SHA256(code)}
	f.Web, f.MemoryMB = &api.Web{}, 512
	open := func() (io.Reader, error) { return bytes.NewReader(code), nil }
	must(t, c.PutArtifact(t.Context(), f.Artifact, int64(len(code)), open))
	_, err = c.Deploy(t.Context(), f, "")
	must(t, err)

	conn, err := net.Dial("tcp", strings.TrimPrefix(cl.GatewayURL("edge"), "http://"))
	must(t, err)
	defer func() { _ = conn.Close() }()
	must(t, conn.SetDeadline(time.Now().Add(polltest.Timeout)))
	request, response := []byte("GET /function/web/ HTTP/1.1\r\nHost: localhost\r\n\r\n"), make([]byte, 4096)
	call := func() {
		_, err := conn.Write(request)
		must(t, err)
		for n := 0; !bytes.HasSuffix(response[:n], []byte("\r\n\r\nok")); {
			more, err := conn.Read(response[n:])
			if n += more; err != nil || !bytes.HasPrefix(response[:n], []byte("HTTP/1.1 200")) {
				t.Fatalf("%s, %v", response[:n], err)
			}
		}
	}
	const callsPerCount = 5
	counts := make([]uint64, 100)
	var stats runtime.MemStats
	for i := range counts {
		before := stats.Mallocs
		for range callsPerCount {
			call()
		}
		runtime.ReadMemStats(&stats)
		counts[i] = (stats.Mallocs - before) / callsPerCount
	}
	lowest := slices.Min(counts)
	if t.Log(lowest, "allocations per call"); lowest > maxAllocations {
		t.Errorf("want at most %d", maxAllocations)
	}
}
