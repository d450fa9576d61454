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

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/daemons"
)

// maxAllocations is for a call of a web server, from the gateway's socket to the sandbox's and back. About 70 are those
// of net/http. The margin is for the race detector, which empties pools.
const maxAllocations = 180

// It is not parallel, since it counts for the whole process.
func TestAllocationsPerCall(t *testing.T) {
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zones, o.Nodes, o.Schedulers, o.Zone.Gateway.Auth = o.Zones[:1], 1, 1, "off"
	cl, err := daemons.Up(t.Context(), o)
	must(t, err)
	defer down(t, cl)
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
	request, response := []byte("GET /function/web/ HTTP/1.1\r\nHost: localhost\r\n\r\n"), make([]byte, 4096)
	counts := make([]uint64, 501)
	var stats runtime.MemStats
	for i := range counts {
		before := stats.Mallocs
		_, err := conn.Write(request)
		must(t, err)
		if n, err := conn.Read(response); err != nil || !bytes.HasSuffix(response[:n], []byte("\r\n\r\nok")) {
			t.Fatalf("%s, %v", response[:n], err)
		}
		runtime.ReadMemStats(&stats)
		counts[i] = stats.Mallocs - before
	}
	slices.Sort(counts)
	quartile := counts[len(counts)/4] // without background work, whose share grows on a slow machine
	if t.Log(quartile, "allocations per call"); quartile > maxAllocations {
		t.Errorf("want at most %d", maxAllocations)
	}
}
