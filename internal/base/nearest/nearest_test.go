package nearest

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

func TestNearServersShareTheClients(t *testing.T) {
	orders := map[string]bool{}
	for range 100 {
		servers := []Server{{"e", Unreachable}, {"d", 200 * ms}, {"c", 90 * ms}, {"b", 4 * ms}, {"a", ms}}
		order(servers)
		orders[strings.Join(Addresses(servers), "")] = true
	}
	if len(orders) != 2 || !orders["abcde"] || !orders["bacde"] {
		t.Errorf("orders: %v", orders)
	}
}

func TestMeasurePutsAStoppedServerLast(t *testing.T) {
	up, down := httptest.NewServer(nil), httptest.NewServer(nil)
	defer up.Close()
	down.Close()
	got := Measure(t.Context(), down.Listener.Addr().String(), up.URL)
	if got[0].Address != up.URL || got[1].RTT != Unreachable || Differ(got) {
		t.Errorf("got %v", got)
	}
}

type fakeConn struct {
	at   Server
	busy bool
}

func (c *fakeConn) Server() Server                      { return c.at }
func (c *fakeConn) Busy() bool                          { return c.busy }
func (c *fakeConn) Move(_ context.Context, to []Server) { c.at = to[0] }

func TestOnlyAnIdleAndDistantConnectionMoves(t *testing.T) {
	rtts := map[string]time.Duration{"near": 10 * ms, "close": 25 * ms, "far": 90 * ms}
	measure := func(_ context.Context, a ...string) []Server { return []Server{{a[0], rtts[a[0]]}} }
	for c, want := range map[fakeConn]string{
		{Server{"far", 90 * ms}, false}:   "near",
		{Server{"far", 90 * ms}, true}:    "far",
		{Server{"close", 90 * ms}, false}: "close", // a queue has delayed its ping
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*checkInterval)
			defer cancel()
			follow(ctx, &c, []string{"near"}, measure)
			if c.at.Address != want {
				t.Errorf("%+v, want it at %s", c, want)
			}
		})
	}
}
