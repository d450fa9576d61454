// Package nearest chooses among equivalent servers by their round trip, which it measures with TCP handshakes. NATS
// clients and the links of sites use it. It opens no lasting connection, and has no state.
package nearest

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// tolerance is the difference up to which servers count as equally near, and share the clients.
	tolerance = 5 * time.Millisecond
	// probeTimeout is above the round trip between any two continents.
	probeTimeout = 500 * time.Millisecond
	// probes is the number of handshakes with a server that seems distant. A busy host delays some.
	probes = 3
)

// Unreachable is the round trip of a server that does not respond.
const Unreachable = time.Hour

// Server is a measured server.
type Server struct {
	Address string // as given to Measure
	RTT     time.Duration
}

// Measure returns the servers, the nearest first. Those within 5 ms of the nearest are in random order. An address is
// HOST:PORT, or the URL of a NATS server.
func Measure(ctx context.Context, addresses ...string) []Server {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	servers := make([]Server, len(addresses))
	var all sync.WaitGroup
	for i, address := range addresses {
		all.Go(func() { servers[i] = Server{address, roundTrip(ctx, hostPort(address))} })
	}
	all.Wait()
	order(servers)
	return servers
}

func order(servers []Server) {
	slices.SortFunc(servers, func(a, b Server) int { return cmp.Compare(a.RTT, b.RTT) })
	near := 0
	for near < len(servers) && servers[near].RTT <= servers[0].RTT+tolerance {
		near++
	}
	rand.Shuffle(near, func(i, k int) { servers[i], servers[k] = servers[k], servers[i] })
}

// Farthest returns the longest round trip of the servers that respond, or 0.
func Farthest(servers []Server) (rtt time.Duration) {
	for _, s := range servers {
		if s.RTT != Unreachable {
			rtt = max(rtt, s.RTT)
		}
	}
	return rtt
}

// Differ reports whether the order that Measure has returned matters.
func Differ(servers []Server) bool { return Farthest(servers) > servers[0].RTT+tolerance }

// Addresses returns those of the servers.
func Addresses(servers []Server) (out []string) {
	for _, s := range servers {
		out = append(out, s.Address)
	}
	return out
}

func hostPort(address string) string {
	if !strings.Contains(address, "://") {
		address = "nats://" + address
	}
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "4222"))
}

func roundTrip(ctx context.Context, address string) time.Duration {
	least := Unreachable
	for i := 0; i < probes && least > tolerance; i++ {
		started := time.Now()
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			break
		}
		least = min(least, time.Since(started))
		address = conn.RemoteAddr().String() // the next probe needs no DNS lookup
		_ = conn.Close()                     // nothing was written
	}
	return least
}
