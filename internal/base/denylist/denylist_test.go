package denylist

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAddressesExpireUnlessRenewed(t *testing.T) {
	var s Set
	start := time.Unix(0, 0)
	if !s.Add(start, []string{"b:1", "a:1", "no-port", ":1", strings.Repeat("x", maxAddressBytes) + ":1"}) {
		t.Error("new addresses are no change")
	}
	if s.Add(start.Add(time.Hour), []string{"b:1"}) || s.Expire(start) || fmt.Sprint(s.List()) != "[a:1 b:1]" {
		t.Errorf("after a renewal: %v", s.List())
	}
	if !s.Expire(start.Add(time.Minute)) || fmt.Sprint(s.List()) != "[b:1]" {
		t.Errorf("after the expiry: %v", s.List())
	}
}

func TestFullSetDropsTheOldestAddress(t *testing.T) {
	var s Set
	for i := range MaxAddresses + 1 {
		s.Add(time.Unix(int64(i), 0), []string{"renewed:1", fmt.Sprint("host:", i)})
	}
	list := s.List()
	if len(list) != MaxAddresses || !slices.Contains(list, "renewed:1") || slices.Contains(list, "host:1") ||
		!slices.Contains(list, "host:2") {
		t.Errorf("%d addresses: %.100s", len(list), fmt.Sprint(list))
	}
}

// resolverOf replaces DNS and the machine's interfaces, so that tests send nothing.
func resolverOf(hosts map[string]string) *Resolver {
	return &Resolver{
		lookup: func(_ context.Context, _, host string) (ips []netip.Addr, err error) {
			for a := range strings.FieldsSeq(hosts[host]) {
				ips = append(ips, netip.MustParseAddr(a))
			}
			if ips == nil {
				err = &net.DNSError{Name: host, IsNotFound: true}
			}
			return ips, err
		},
		localAddrs: func() (all []net.Addr, _ error) {
			for _, ip := range []string{"127.0.0.1", "192.0.2.100", "198.51.100.1", "2001:db8::1"} {
				all = append(all, &net.IPNet{IP: net.ParseIP(ip), Mask: net.CIDRMask(128, 128)})
			}
			return all, nil
		},
	}
}

func TestAddressesOfAServer(t *testing.T) {
	hosts := map[string]string{"gpu": "192.0.2.1 ::ffff:192.0.2.2", "self": "127.0.1.1"}
	const machine = "192.0.2.100:1 198.51.100.1:1"
	for url, want := range map[string]string{
		"http://192.0.2.1:11434": "192.0.2.1:11434", "http://[2001:db8::2]:1": "",
		"http://gpu/path": "gpu:80 192.0.2.1:80 192.0.2.2:80", "https://unknown": "unknown:443",
		"http://localhost:1": machine, "http://127.0.0.1:1": machine, "http://[::1]:1": machine,
		"http://0.0.0.0:1": machine, "http://192.0.2.100:1": machine, "http://self:1": "self:1 " + machine,
	} {
		if got := strings.Join(resolverOf(hosts).Addresses(t.Context(), url), " "); got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}

func TestResolverFollowsDNSAndOutlastsItsFailure(t *testing.T) {
	hosts := map[string]string{}
	r := resolverOf(hosts)
	for _, step := range [][2]string{{"192.0.2.1", "192.0.2.1"}, {"", "192.0.2.1"}, {"192.0.2.2", "192.0.2.2"}} {
		hosts["gpu"] = step[0]
		if got := r.Addresses(t.Context(), "http://gpu:1"); !slices.Equal(got, []string{"gpu:1", step[1] + ":1"}) {
			t.Errorf("DNS has %q: got %v", step[0], got)
		}
	}
	for i := range 2 * MaxPerServer {
		hosts["gpu"] += fmt.Sprint(" 203.0.113.", i)
	}
	if got := r.Addresses(t.Context(), "http://gpu:1"); len(got) != MaxPerServer {
		t.Errorf("%d addresses", len(got))
	}
}
