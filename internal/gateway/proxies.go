package gateway

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// trustedProxies are the networks whose X-Forwarded-For, and whose headers for Workers, the gateway trusts.
type trustedProxies []netip.Prefix

// parseProxies reads networks in CIDR notation, and single addresses.
func parseProxies(list []string) (trustedProxies, error) {
	var out trustedProxies
	for _, s := range list {
		network, err := netip.ParsePrefix(s)
		if ip, notIP := netip.ParseAddr(s); notIP == nil {
			network, err = ip.Prefix(ip.BitLen())
		}
		if err != nil || network.Addr().Is4In6() {
			return nil, fmt.Errorf("%q: want a network like 10.0.0.0/8 or fd00::/8, or an IP address", s)
		}
		out = append(out, network)
	}
	return out, nil
}

func (p trustedProxies) has(ip netip.Addr) bool {
	return slices.ContainsFunc(p, func(network netip.Prefix) bool { return network.Contains(ip) })
}

// hasPeer reports whether a request's connection comes from a trusted proxy.
func (p trustedProxies) hasPeer(r *http.Request) bool {
	if len(p) == 0 {
		return false
	}
	ip, ok := parseHop(r.RemoteAddr)
	return ok && p.has(ip)
}

// remoteAddr returns the caller's IP address. Each proxy appends its peer to X-Forwarded-For, so the caller is the last
// address that is not a trusted proxy. Earlier entries can be forged.
func (p trustedProxies) remoteAddr(r *http.Request) string {
	if !p.hasPeer(r) {
		return peerAddr(r)
	}
	ip, _ := parseHop(r.RemoteAddr) // it is valid
	forwarded := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, hop := range slices.Backward(forwarded) {
		before, ok := parseHop(strings.TrimSpace(hop))
		if !ok {
			break
		}
		if ip = before; !p.has(ip) {
			break
		}
	}
	return ip.String()
}

// parseHop reads an IP address. Some proxies add the port.
func parseHop(s string) (netip.Addr, bool) {
	if host, _, err := net.SplitHostPort(s); err == nil {
		s = host
	}
	ip, err := netip.ParseAddr(s)
	return ip.Unmap().WithZone(""), err == nil
}

// peerAddr returns the IP address at the other end of a request's connection.
func peerAddr(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}
