package broker

import (
	"net"
	"net/netip"
	"testing"
)

// This test opens no connection.
func TestGuard(t *testing.T) {
	g := guard{
		own:   []netip.AddrPort{netip.MustParseAddrPort("[::ffff:10.0.0.1]:4222"), netip.MustParseAddrPort("10.0.0.2:2379")},
		local: []netip.Addr{netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("192.168.0.2")},
	}
	check := func(want string, addresses ...string) {
		t.Helper()
		for _, a := range addresses {
			expect(t, a, g.check(netip.MustParseAddrPort(a)), want)
		}
	}
	for _, g.loopback = range []bool{false, true} {
		check("", "10.0.0.1:1883", "10.0.0.3:4222", "10.0.0.2:4222", "[2001:db8::1]:9092", "[fd00::1]:9092")
		check("link-local", "169.254.169.254:80", "[::ffff:169.254.0.1]:80", "[64:ff9b::a9fe:1]:80", "[fe80::1%eth0]:80")
		check("metadata", "100.100.100.200:80", "168.63.129.16:80", "[fd00:ec2::254]:80", "[fd00:ec2::254%eth0]:80")
		check("multicast", "224.0.0.1:1", "[ff02::1]:1", "255.255.255.255:1")
		check("unspecified", "0.0.0.0:1", "0.1.2.3:1", "[::]:1")
		check("own servers", "10.0.0.1:4222", "10.0.0.2:2379", "192.168.0.2:2379")
	}
	check("", "127.0.0.1:1883", "[::1]:4222")
	check("own servers", "127.0.0.9:2379", "[::1]:2379")
	g.loopback = false
	check("on loopback", "127.0.0.1:1883", "127.0.1.1:1883", "[::1]:1883", "[::ffff:127.0.0.1]:1883")
}

// Endpoints dial through the guard. The only target is this test's listener.
func TestDialChecksAdvertisedAddresses(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer func() { _ = ln.Close() }()
	advertised := ln.Addr().String()
	for _, c := range []struct{ host, own, want string }{
		{"localhost", "", ""},
		{"kafka.test", "", "on loopback"},
		{"localhost", advertised, "own servers"},
	} {
		e, err := resolve(directory(t, []string{c.own}, "b=kafka://"+c.host+",tenant=a"), "a", "b", "t")
		must(t, err)
		conn, err := e.Dial(t.Context(), "tcp", advertised)
		expect(t, c.host, err, c.want)
		if err == nil {
			must(t, conn.Close())
		}
	}
}
