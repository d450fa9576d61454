package broker

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	dialTimeout = 10 * time.Second
	// lookupTimeout limits the DNS queries for the cluster's servers. One that does not resolve is not compared, since an
	// offline site must still reach its brokers.
	lookupTimeout = 2 * time.Second
)

// keepAlive notices a dead connection after 30 seconds.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3}

const ownServer = "one of the cluster's own servers, which no source may read: use a dedicated broker, at another port"

// metadataServices are those of cloud providers that are not link-local.
var metadataServices = []netip.Prefix{
	netip.MustParsePrefix("100.100.100.200/32"),    // Alibaba
	netip.MustParsePrefix("168.63.129.16/32"),      // Azure
	netip.MustParsePrefix("192.0.0.192/32"),        // Oracle
	netip.MustParsePrefix("fd00:ec2::/32"),         // AWS
	netip.MustParsePrefix("fd20:ce::254/128"),      // Google
	netip.MustParsePrefix("fd00:42::42/128"),       // Scaleway
	netip.MustParsePrefix("fd00:a9fe:a9fe::1/128"), // Akamai
}

var (
	thisNetwork = netip.MustParsePrefix("0.0.0.0/8")
	nat64       = netip.MustParsePrefix("64:ff9b::/96")
	broadcast   = netip.MustParseAddr("255.255.255.255")
)

// canonical removes the zone, and returns the IPv4 address that an IPv6 address stands for.
func canonical(ip netip.Addr) netip.Addr {
	if ip = ip.WithZone("").Unmap(); nat64.Contains(ip) {
		return netip.AddrFrom4([4]byte(ip.AsSlice()[12:]))
	}
	return ip
}

// reservedClass says why no broker can have an address, or returns "".
func reservedClass(ip netip.Addr) string {
	switch ip = canonical(ip); {
	case ip.IsUnspecified() || thisNetwork.Contains(ip):
		return "an unspecified address"
	case ip.IsMulticast() || ip == broadcast:
		return "a multicast or broadcast address"
	case ip.IsLinkLocalUnicast():
		return "a link-local address"
	case slices.ContainsFunc(metadataServices, func(p netip.Prefix) bool { return p.Contains(ip) }):
		return "a cloud's metadata service"
	}
	return ""
}

// isLoopback reports whether HOST:PORT is on loopback, whatever DNS says.
func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	if ip, err := netip.ParseAddr(host); err == nil {
		return canonical(ip).IsLoopback()
	}
	return strings.HasSuffix("."+strings.TrimSuffix(strings.ToLower(host), "."), ".localhost")
}

// sameAddress compares two HOST:PORT without DNS.
func sameAddress(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	return portA == portB && (isLoopback(a) && isLoopback(b) ||
		strings.EqualFold(strings.TrimSuffix(hostA, "."), strings.TrimSuffix(hostB, ".")))
}

// guard decides which addresses a scheduler may connect to for a broker. Brokers advertise addresses, and the rules
// for the outbound traffic of sandboxes do not cover schedulers.
type guard struct {
	// loopback: the operator has named the broker by a loopback address.
	loopback bool
	// own are the cluster's servers.
	own []netip.AddrPort
	// local are this machine's addresses. They count as one, since a server can listen on all of them.
	local []netip.Addr
}

func (g guard) check(to netip.AddrPort) error {
	ip := canonical(to.Addr())
	isLocal := func(ip netip.Addr) bool { return ip.IsLoopback() || ip.IsUnspecified() || slices.Contains(g.local, ip) }
	isOwn := func(server netip.AddrPort) bool {
		at := canonical(server.Addr())
		return server.Port() == to.Port() && (at == ip || isLocal(at) && isLocal(ip))
	}
	switch class := reservedClass(ip); {
	case class != "":
		return fmt.Errorf("%w: %s is %s: check the addresses that the broker advertises", api.ErrInvalid, to, class)
	case ip.IsLoopback() && !g.loopback:
		return fmt.Errorf("%w: %s is on loopback, but no address in the broker's settings is: check the addresses that "+
			"it advertises, or name it as localhost", api.ErrInvalid, to)
	case slices.ContainsFunc(g.own, isOwn):
		return fmt.Errorf("%w: %s is %s", api.ErrInvalid, to, ownServer)
	}
	return nil
}

// dialer connects to one broker.
type dialer struct {
	loopback bool
	own      func() []string
}

func (d dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	nd := net.Dialer{Timeout: dialTimeout, KeepAliveConfig: keepAlive, ControlContext: d.control}
	return nd.DialContext(ctx, network, address)
}

// control runs between the DNS query and each attempt to connect, so a name cannot change after its check.
func (d dialer) control(ctx context.Context, _, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return fmt.Errorf("%w: %.80q has no IP address: check the addresses that the broker advertises", api.ErrInvalid,
			address)
	}
	g := guard{loopback: d.loopback, own: lookUp(ctx, d.own(), to.Port())}
	if len(g.own) > 0 {
		g.local = localAddresses()
	}
	return g.check(to)
}

// lookUp resolves the servers that have a port.
func lookUp(ctx context.Context, servers []string, port uint16) (out []netip.AddrPort) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, server := range servers {
		if host, p, _ := net.SplitHostPort(server); p == strconv.Itoa(int(port)) {
			ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // see lookupTimeout
			for _, ip := range ips {
				out = append(out, netip.AddrPortFrom(ip, port))
			}
		}
	}
	return out
}

func localAddresses() (out []netip.Addr) {
	all, _ := net.InterfaceAddrs() // without them, loopback still counts as local
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			out = append(out, canonical(p.Addr()))
		}
	}
	return out
}
