package daemons_test

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/daemons"
)

func TestCostsOfARegionByItsZones(t *testing.T) {
	var polls, others []float64
	for _, zones := range []int{2, 8} {
		t.Run(fmt.Sprint(zones), func(t *testing.T) {
			eu := upRegionsWith(t, func(o *daemons.Options) {
				for i := 1; i < zones; i++ {
					o.Zones = append(o.Zones, daemons.ZoneSpec{Name: fmt.Sprint("eu", i), Tier: "core", Region: "eu"})
				}
			}, "eu")[0]
			copies := eu.copiesOfNewCode(t)
			if copies < 1 || copies > 1.5 {
				t.Errorf("the link has carried %.1f times the code", copies)
			}
			poll, perS := eu.jetStreamRequests(t)
			t.Logf("%.2f copies, %v requests per poll, %.1f others per second", copies, poll, perS)
			polls, others = append(polls, poll), append(others, perS/float64(zones))
		})
	}
	if len(polls) == 2 && (polls[0] == 0 || polls[0] != polls[1] || others[1] > 2*others[0]) {
		t.Errorf("requests per poll: %v; others per zone and second: %v", polls, others)
	}
}

// copiesOfNewCode deploys the function f at the hub. None of its calls runs.
func (s linkedSite) copiesOfNewCode(t *testing.T) float64 {
	code := make([]byte, 8<<20)
	_, _ = rand.Read(code)
	copy(code, "#!/bin/sh\n")
	file := filepath.Join(t.TempDir(), "code")
	must(t, os.WriteFile(file, code, 0o600))
	hub, err := client.New(s.hub.GatewayURLs())
	must(t, err)
	f := client.Function{Name: "f", Runtime: api.RuntimeProcess, Artifact: artifact(t.Context(), t, hub, file)}
	before := s.link.Bytes()
	_, err = hub.Deploy(t.Context(), f, "")
	must(t, err)
	_, err = hub.SetMaxRunning(t.Context(), "f", new(0))
	must(t, err)
	for _, z := range s.cluster.Zones {
		linkPoller.NoError(t, "each zone has the function", func() error {
			if z.Daemon.Catalog.Published("default/f").Controls.MaxRunning == nil {
				return api.ErrNotFound
			}
			return nil
		})
	}
	return float64(s.link.Bytes()-before) / float64(len(code))
}

// jetStreamRequests counts those of one poll at another zone than the call's, and the rate of all others.
func (s linkedSite) jetStreamRequests(t *testing.T) (poll, othersPerS float64) {
	accepting, err := client.New([]string{s.cluster.GatewayURL("eu1")})
	must(t, err)
	id, err := accepting.InvokeAsync(t.Context(), client.Invocation{Function: "f"})
	must(t, err)
	s.awaitStatus(t, "/v1/invocations/"+id, 200)
	nc, err := nats.Connect(s.cluster.Servers.NATSURL)
	must(t, err)
	defer nc.Close()
	requests := make(chan *nats.Msg, 10_000)
	_, err = nc.ChanSubscribe("$JS.API.>", requests)
	must(t, err)
	must(t, nc.Flush())
	s.awaitStatus(t, "/v1/invocations/"+id, 200)
	const window = 5 * time.Second // the interval of the ledgers
	for over := time.After(window); ; {
		select {
		case m := <-requests:
			if strings.Contains(m.Subject, id) || bytes.Contains(m.Data, []byte(id)) {
				poll++
			} else {
				othersPerS += 1 / window.Seconds()
			}
		case <-over:
			return poll, othersPerS
		}
	}
}
