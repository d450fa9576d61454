package outbound

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// errClosedRange is the result of a connection to a denied range.
var errClosedRange = fmt.Errorf("the address is in a denied range: %w", syscall.ECONNREFUSED)

// lookupTimeout limits the DNS lookup of one server. After it, the name counts as unresolved.
const lookupTimeout = 10 * time.Second

// denyList decides which addresses functions cannot connect to: the cluster's own servers, the node's loopback, and
// link-local addresses, where clouds serve a machine's credentials.
//
// It fails closed. While the address of a server is unknown, its port is denied on all hosts. Nothing is cached, so
// the first connection after DNS has recovered is allowed again. It is safe for concurrent use.
type denyList struct {
	servers map[int][]*server // by port
	ranges  []netip.Prefix
	log     *slog.Logger

	lookup     func(ctx context.Context, network, host string) ([]netip.Addr, error)
	localAddrs func() ([]net.Addr, error)
}

// server is one entry of a denyList.
type server struct {
	host       string
	unresolved atomic.Bool // the last lookup failed; only changes are logged
}

// newDenyList returns a list with these servers: see NewHost. Entries without a valid port are ignored, since no
// server can listen there.
func newDenyList(servers []string, log *slog.Logger) *denyList {
	d := &denyList{
		servers: map[int][]*server{}, log: log, lookup: net.DefaultResolver.LookupNetIP, localAddrs: net.InterfaceAddrs,
	}
	for _, s := range servers {
		if p, err := netip.ParsePrefix(s); err == nil {
			d.ranges = append(d.ranges, p)
			continue
		}
		host, service, err := net.SplitHostPort(s)
		if err != nil {
			continue
		}
		if port, err := net.LookupPort("tcp", service); err == nil {
			d.servers[port] = append(d.servers[port], &server{host: host})
		}
	}
	return d
}

// inRange reports whether an address is in one of the denied ranges.
func (d *denyList) inRange(ip netip.Addr) bool {
	return slices.ContainsFunc(d.ranges, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// allows reports whether a function may connect to an IPv4 address that is in no denied range.
func (d *denyList) allows(ctx context.Context, to netip.AddrPort) bool {
	ip, port := to.Addr(), int(to.Port())
	if !ip.IsGlobalUnicast() {
		return false
	}
	for _, s := range d.servers[port] {
		addrs, err := d.resolve(ctx, s.host)
		if ctx.Err() != nil {
			return false // the sandbox has closed, which says nothing about the server
		}
		if failed := err != nil; s.unresolved.Swap(failed) != failed {
			d.report(s.host, port, err)
		}
		if err != nil || slices.Contains(addrs, ip) {
			return false
		}
	}
	return true
}

func (d *denyList) report(host string, port int, err error) {
	if err == nil {
		d.log.Info("a server's name resolves again", "host", host, "port", port)
		return
	}
	d.log.Warn("cannot resolve a server: isolated functions cannot connect to its port on any host",
		"host", host, "port", port, "err", err)
}

// resolve returns the addresses at which a host may be reached.
func (d *denyList) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	found := []netip.Addr{netip.IPv4Unspecified()}
	if a, err := netip.ParseAddr(host); err == nil {
		found[0] = a
	} else if host != "" {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		// A lookup of both families succeeds even if only the query for IPv6 does.
		if found, err = d.lookup(ctx, "ip4", host); err != nil {
			return nil, err
		}
	}
	var addrs []netip.Addr
	for _, a := range found {
		if a = a.Unmap(); !a.IsLoopback() && !a.IsUnspecified() {
			addrs = append(addrs, a)
			continue
		}
		local, err := d.localAddrs() // needs a file descriptor
		if err != nil {
			return nil, err
		}
		for _, l := range local {
			if p, err := netip.ParsePrefix(l.String()); err == nil {
				addrs = append(addrs, p.Addr())
			}
		}
	}
	return addrs, nil
}
