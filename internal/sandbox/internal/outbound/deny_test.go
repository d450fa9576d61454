package outbound

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
)

// network replaces DNS and the machine's interfaces, so that tests of a denyList send nothing.
type network struct {
	hosts    map[string]string // other names do not resolve
	localErr error
	log      strings.Builder
}

func (n *network) denyList(servers ...string) *denyList {
	d := newDenyList(servers, slog.New(slog.NewTextHandler(&n.log, nil)))
	d.lookup = func(_ context.Context, _, host string) (addrs []netip.Addr, err error) {
		for a := range strings.FieldsSeq(n.hosts[host]) {
			addrs = append(addrs, netip.MustParseAddr(a))
		}
		if addrs == nil {
			return nil, &net.DNSError{Name: host, IsNotFound: true}
		}
		return addrs, nil
	}
	d.localAddrs = func() ([]net.Addr, error) {
		if n.localErr != nil {
			return nil, n.localErr
		}
		return []net.Addr{&net.IPNet{IP: net.IPv4(192, 0, 2, 100), Mask: net.CIDRMask(24, 32)}}, nil
	}
	return d
}

func wantAllowed(t *testing.T, d *denyList, want map[string]bool) {
	t.Helper()
	for to, allowed := range want {
		if got := d.allows(t.Context(), netip.MustParseAddrPort(to)); got != allowed {
			t.Errorf("%s: allowed is %v, want %v", to, got, allowed)
		}
	}
}

func TestDenyList(t *testing.T) {
	n := &network{hosts: map[string]string{"etcd": "192.0.2.2 ::ffff:192.0.2.3", "self": "127.0.1.1"}}
	d := n.denyList("192.0.2.1:4222", "etcd:2379", "192.0.2.4:02379", "127.0.0.1:1", ":2", "[::]:3", "self:4")
	wantAllowed(t, d, map[string]bool{
		"192.0.2.1:4222": false, "192.0.2.1:4223": true, "192.0.2.2:4222": true,
		"192.0.2.2:2379": false, "192.0.2.3:2379": false, "192.0.2.4:2379": false, "192.0.2.5:2379": true,
		"192.0.2.100:1": false, "192.0.2.100:2": false, "192.0.2.100:3": false, "192.0.2.100:4": false,
		"192.0.2.100:5": true, "192.0.2.101:1": true,
		"127.0.0.1:80": false, "127.0.0.53:53": false, "169.254.0.1:80": false, "224.0.0.1:80": false, "0.0.0.0:80": false,
	})
}

func TestDenyListFailsClosedUntilTheNameResolves(t *testing.T) {
	n := &network{hosts: map[string]string{"nats": "192.0.2.1"}}
	d := n.denyList("etcd:2379", "nats:4222")
	wantAllowed(t, d, map[string]bool{
		"192.0.2.2:2379": false, "192.0.2.9:2379": false, "192.0.2.2:443": true, "192.0.2.9:4222": true,
	})
	if log := n.log.String(); strings.Count(log, "level=WARN") != 1 || !strings.Contains(log, "host=etcd port=2379") {
		t.Errorf("want one warning that names the server: %s", log)
	}
	n.hosts["etcd"] = "192.0.2.2"
	wantAllowed(t, d, map[string]bool{"192.0.2.2:2379": false, "192.0.2.9:2379": true})
	delete(n.hosts, "etcd") // the server may have moved
	wantAllowed(t, d, map[string]bool{"192.0.2.2:2379": false, "192.0.2.9:2379": false})
}

func TestDenyListFailsClosedWithoutLocalAddresses(t *testing.T) {
	n := &network{localErr: syscall.EMFILE}
	wantAllowed(t, n.denyList("127.0.0.1:2379"), map[string]bool{"192.0.2.100:2379": false, "192.0.2.100:443": true})
}

func TestClosedRangesSpareNameServers(t *testing.T) {
	h := &Host{
		deny:      new(network).denyList("192.0.2.0/25", "198.51.100.7/24"),
		resolvers: func() []netip.AddrPort { return []netip.AddrPort{netip.MustParseAddrPort("192.0.2.2:53")} },
	}
	for to, closed := range map[string]bool{
		"192.0.2.127:443": true, "192.0.2.128:443": false, "198.51.100.1:1": true,
		"192.0.2.2:53": false, "192.0.2.2:54": true, "192.0.2.3:53": true,
	} {
		if got := h.closes(netip.MustParseAddrPort(to)); got != closed {
			t.Errorf("%s: closed is %v", to, got)
		}
	}
}
