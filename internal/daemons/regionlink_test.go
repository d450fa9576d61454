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
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/storetest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/zoned"
)

// linkedSite is a site with its client, and its link to the hub.
type linkedSite struct {
	hub, cluster *daemons.Cluster
	*client.Client
	link  *relay.Relay
	local objectstore.Store // the site's own bucket
}

// upRegions starts a control plane, and a region for each name. Only "shop" is an edge site.
func upRegions(t *testing.T, names ...string) []linkedSite {
	t.Helper()
	return upRegionsWith(t, func(*daemons.Options) {}, names...)
}

func upRegionsWith(t *testing.T, configure func(*daemons.Options), names ...string) (sites []linkedSite) {
	t.Helper()
	port, err := freeport.Port()
	must(t, err)
	start := func(name string, role api.SiteRole, change func(*daemons.Options)) *daemons.Cluster {
		o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
		o.Zones = []daemons.ZoneSpec{{Name: name, Tier: "core", Region: name}}
		o.Zone.Gateway.Auth, o.Zone.SiteRole, o.Schedulers = "off", role, 1
		change(&o)
		cl := startCluster(t.Context(), t, o)
		return cl
	}
	hub := start("control", api.SiteControl, func(o *daemons.Options) { o.Nodes, o.Coordinators, o.Leaves = 0, 1, port })
	for _, name := range names {
		ln, err := freeport.Listen()
		must(t, err)
		link, role := relay.New(ln, fmt.Sprint("127.0.0.1:", port)), api.SiteRegion
		t.Cleanup(link.Close)
		if name == "shop" {
			role = ""
		}
		var local objectstore.Store
		cl := start(name, role, func(o *daemons.Options) {
			o.Hooks.Zone = func(d zoned.Deps) zoned.Deps {
				local = d.Objects
				return d
			}
			o.Nodes, o.Coordinators, o.Site, o.Hub.Addresses = 1, 0, name, []string{link.Addr()}
			configure(o)
		})
		c, err := client.New(cl.GatewayURLs())
		must(t, err)
		sites = append(sites, linkedSite{hub, cl, c, link, local})
	}
	return sites
}

// deployUpper deploys the example that returns its payload in upper case.
func (s linkedSite) deployUpper(t *testing.T) {
	t.Helper()
	example, err := functions.Find("upper")
	must(t, err)
	file := filepath.Join(t.TempDir(), "upper")
	must(t, os.WriteFile(file, example.Script(), 0o600))
	code := artifact(t.Context(), t, s.Client, file)
	f := client.Function{Name: "upper", Runtime: api.RuntimeProcess, Artifact: code, MemoryMB: 256}
	_, err = s.Deploy(t.Context(), f, "")
	must(t, err)
}

var linkPoller = polltest.Poller{Timeout: time.Minute, Interval: 50 * time.Millisecond}

func (s linkedSite) awaitStatus(t *testing.T, path string, want int) {
	t.Helper()
	linkPoller.NoError(t, fmt.Sprint(path, " is ", want), func() error {
		resp, err := http.Get(s.cluster.GatewayURLs()[0] + path)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != want {
			return errors.New(resp.Status)
		}
		return nil
	})
}

// Reports and pings always cross the link. So the bytes show that no body does, and the cut that no call waits for it.
func TestLocalCallsOfARegionCrossNoLink(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	eu := upRegions(t, "eu")[0]
	eu.deployUpper(t)
	c, link := eu.Client, eu.link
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
	eu := upRegions(t, "eu")[0]
	eu.link.Cut(true)
	defer eu.link.Cut(false)
	eu.awaitStatus(t, "/servingz", http.StatusOK)
	_, err := eu.cluster.Zones[0].Daemon.Admin.Drain(t.Context(), "eu", "eu-n1", false)
	must(t, err)
	eu.awaitStatus(t, "/servingz", http.StatusServiceUnavailable)
	eu.awaitStatus(t, "/readyz", http.StatusOK)
}

func TestRegionsServeAnEdgeSiteAndEachOthersResults(t *testing.T) {
	t.Parallel()
	ctx, sites := t.Context(), upRegions(t, "eu", "us", "shop")
	eu, us, shop := sites[0], sites[1], sites[2]
	eu.deployUpper(t)
	call := client.Invocation{Function: "upper", Payload: bytes.Repeat([]byte("X"), 1_000_000)}
	id, err := eu.InvokeAsync(ctx, call)
	must(t, err)
	finished(ctx, t, eu.Client, id)
	us.awaitStatus(t, "/v1/invocations/"+id, http.StatusOK)
	us.awaitStatus(t, "/v1/invocations/unknown", http.StatusNotFound)

	must(t, shop.Drain(ctx, "", "shop-n1", nil))
	must(t, us.DrainZone(ctx, "eu", nil))
	eu.awaitStatus(t, "/servingz", http.StatusServiceUnavailable)
	linkPoller.NoError(t, "the edge site forwards", func() error {
		result, err := shop.Invoke(ctx, call)
		if err == nil && !bytes.Equal(result.Body, call.Payload) {
			t.Errorf("got %d bytes", len(result.Body))
		}
		return err
	})
	must(t, us.DrainZone(ctx, "us", nil))
	shop.awaitStatus(t, "/servingz", http.StatusServiceUnavailable) // its grants have expired
	must(t, eu.UndrainZone(ctx, "", nil))
	shop.awaitStatus(t, "/servingz", http.StatusOK)
}

func TestCallOfAPendingFunctionCanBeRetried(t *testing.T) {
	t.Parallel()
	sites := upRegions(t, "eu", "us")
	sites[1].link.SetShape(relay.Shape{DownMbps: 2, Buffer: time.Second})
	defer sites[1].link.SetShape(relay.Shape{})
	file := filepath.Join(t.TempDir(), "large")
	must(t, os.WriteFile(file, append([]byte("#!/bin/sh\nexit\n"), storetest.Bytes(1, 16<<20)...), 0o600))
	f := client.Function{Name: "large", Runtime: api.RuntimeProcess, MemoryMB: 256}
	f.Artifact = artifact(t.Context(), t, sites[0].Client, file)
	_, err := sites[0].Deploy(t.Context(), f, "")
	must(t, err)
	sites[1].awaitStatus(t, "/function/large", http.StatusServiceUnavailable)
	sites[1].awaitStatus(t, "/function/unknown", http.StatusNotFound)
}
