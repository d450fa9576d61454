package daemons_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// upRegion starts a control plane and one region. It returns the region, its client, and their link.
func upRegion(t *testing.T) (*daemons.Cluster, *client.Client, *relay.Relay) {
	t.Helper()
	port, err := freeport.Port()
	must(t, err)
	ln, err := freeport.Listen()
	must(t, err)
	link := relay.New(ln, fmt.Sprint("127.0.0.1:", port))
	t.Cleanup(link.Close)
	var cl *daemons.Cluster
	for _, role := range []api.SiteRole{api.SiteControl, api.SiteRegion} {
		o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
		o.Zones = []daemons.ZoneSpec{{Name: string(role), Tier: "core", Region: string(role)}}
		o.Zone.Gateway.Auth, o.Zone.SiteRole, o.Schedulers = "off", role, 1
		if role == api.SiteControl {
			o.Nodes, o.Coordinators, o.Leaves = 0, 1, port
		} else {
			o.Nodes, o.Coordinators, o.Site, o.Hub.Addresses = 1, 0, "eu", []string{link.Addr()}
		}
		started, err := daemons.Up(t.Context(), o)
		must(t, err)
		t.Cleanup(func() { down(t, started) })
		cl = started
	}
	c, err := client.New(cl.GatewayURLs())
	must(t, err)
	return cl, c, link
}

// Reports and pings always cross the link. So the bytes show that no body does, and the cut that no call waits for it.
func TestLocalCallsOfARegionCrossNoLink(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	_, c, link := upRegion(t)
	example, err := functions.Find("upper")
	must(t, err)
	file := filepath.Join(t.TempDir(), "upper")
	must(t, os.WriteFile(file, example.Script(), 0o600))
	f := client.Function{Name: "upper", Runtime: api.RuntimeProcess, Artifact: artifact(ctx, t, c, file), MemoryMB: 256}
	_, err = c.Deploy(ctx, f, "")
	must(t, err)
	const inline, large = 200_000, 1_000_000
	callInAllWays := func() {
		for _, size := range []int{inline, large} {
			call := client.Invocation{Function: "upper"}
			for len(call.Payload) < size { // the link compresses
				call.Payload = append(call.Payload, rand.Text()...)
			}
			result, err := c.Invoke(ctx, call)
			must(t, err)
			if !bytes.Equal(result.Body, call.Payload) {
				t.Errorf("got %d bytes, want the %d of the payload", len(result.Body), len(call.Payload))
			}
			id, err := c.InvokeAsync(ctx, call)
			must(t, err)
			finished(ctx, t, c, id)
		}
	}
	before := link.Bytes()
	callInAllWays()
	if crossed := link.Bytes() - before; before == 0 || crossed > inline/2 {
		t.Errorf("%d bytes crossed the link before the calls, and %d during them", before, crossed)
	}
	link.Cut(true)
	defer link.Cut(false)
	callInAllWays()
}

func TestServingNeedsANodeButNoHub(t *testing.T) {
	t.Parallel()
	cl, _, link := upRegion(t)
	await := func(path string, want int) {
		t.Helper()
		poller := polltest.Poller{Timeout: time.Minute, Interval: 50 * time.Millisecond}
		must(t, poller.Wait(fmt.Sprint(path, " is ", want), func() error {
			resp, err := http.Get(cl.GatewayURLs()[0] + path)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			if resp.StatusCode != want {
				return errors.New(resp.Status)
			}
			return nil
		}))
	}
	link.Cut(true)
	defer link.Cut(false)
	await("/servingz", http.StatusOK)
	_, err := cl.Zones[0].Daemon.Admin.Drain(t.Context(), "region", "region-n1", false)
	must(t, err)
	await("/servingz", http.StatusServiceUnavailable)
	await("/readyz", http.StatusOK)
}
