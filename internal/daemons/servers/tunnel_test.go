package servers

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
)

func TestRejectedLinkBacksOff(t *testing.T) {
	link := tunnel{hub: Hub{Joined: true}}
	attempts := 0
	for day := time.Duration(0); day < 24*time.Hour; attempts++ {
		day += link.pauseAfter(errRejected)
	}
	if attempts > 300 {
		t.Errorf("%d attempts in a day", attempts)
	}
	if link.pauseAfter(nil) != 0 || link.pauseAfter(os.ErrDeadlineExceeded) != 0 {
		t.Error("a short outage is not retried at once")
	}
}

func TestRegionNeverPauses(t *testing.T) {
	var link tunnel
	for range 2 * freeFailures {
		pause := link.pauseAfter(errRejected) + link.pauseAfter(os.ErrDeadlineExceeded)
		if pause != 0 {
			t.Fatalf("a pause of %v", pause)
		}
	}
}

func TestDialUsesEachAddressOfAName(t *testing.T) {
	port := freePort(t)
	ips := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
	for _, ip := range ips[:2] { // the third server is down
		ln, err := net.Listen("tcp", address(ip, port))
		must(t, err)
		t.Cleanup(func() { _ = ln.Close() })
	}
	lookup := func(context.Context, string) ([]string, error) { return ips, nil }
	reached := map[string]bool{}
	for range 40 {
		conn, err := dialAny(t.Context(), lookup, address("hub.test", port), time.Minute)
		must(t, err)
		reached[conn.RemoteAddr().String()] = true
		must(t, conn.Close())
	}
	if len(reached) != 2 {
		t.Errorf("reached %v", reached)
	}
}

// A move closes young links, like a hub that rejects them. A backoff would then keep the site from those servers.
func TestMoveIsNoRejection(t *testing.T) {
	t.Parallel()
	h := newSplitHub(t)
	h.linked(t)
	h.link.moveTo(t.Context(), []hubServer{{name: "absent"}}) // passes each server
	h.linked(t)
	h.site.watcher.Stop()
	for _, passed := range h.site.tunnels[1:] {
		if passed.failures != 0 {
			t.Errorf("the link to %s counts as failed", passed.address)
		}
	}
}

func TestDialVerifiesTheHub(t *testing.T) {
	t.Parallel()
	h := newSplitHub(t)
	other, err := ops.TLSFiles{CA: natstest.NewCA(t).File}.Client()
	must(t, err)
	for _, hub := range []Hub{{}, {TLSFirst: true}} {
		conn, err := hub.dial(t.Context(), h.addresses["a"], h.link.tls, time.Minute)
		must(t, err)
		if verifyingWithoutClock(h.link.tls, "other.invalid:443").VerifyConnection(conn.ConnectionState()) == nil {
			t.Error("a certificate for another name is accepted")
		}
		if _, err := hub.dial(t.Context(), h.addresses["a"], other, time.Minute); !errors.Is(err, errRejected) {
			t.Errorf("with another CA: %v", err)
		}
	}
}

// The hub completes each TLS handshake, and is then silent, as if it had been cut off at that moment.
func TestTunnelRetriesIfTheHubFallsSilent(t *testing.T) {
	t.Parallel()
	ca := natstest.NewCA(t)
	cfg := Loopback(t.TempDir())
	cfg.Domain, cfg.TLS.CA = "eu", ca.File
	cfg.TLS.Cert, cfg.TLS.Key = ca.Issue()
	cert, err := tls.LoadX509KeyPair(cfg.TLS.Cert, cfg.TLS.Key)
	must(t, err)
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	cfg.Hub.Addresses = []string{ln.Addr().String()}
	site, err := Start(t.Context(), cfg, silent)
	must(t, err)
	t.Cleanup(site.Stop)

	must(t, ln.SetDeadline(time.Now().Add(time.Minute)))
	for handshakes := 0; handshakes < 2; {
		conn, err := ln.Accept()
		if err != nil {
			t.Fatalf("after %d handshakes: %v", handshakes, err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		const info = `{"client_id":1,"info_on_connect":true,"tls_required":true,"compression":"s2_auto"}`
		_, _ = io.WriteString(conn, "INFO "+info+"\r\n") // if it fails, so does the handshake
		err = tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{cert}}).Handshake()
		if err == nil {
			handshakes++
		}
	}
}

func TestDialThroughMiddleboxes(t *testing.T) {
	t.Parallel()
	h := newSplitHub(t)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		down, _ := ln.Accept()
		_ = down.Close()
		site, _ := ln.Accept()
		hub, _ := net.Dial("tcp", h.addresses["a"])
		_, _ = io.CopyN(site, hub, 1) // the handshake arrives only after the hub has begun to speak
		go func() { _, _ = io.Copy(site, hub) }()
		_, _ = io.Copy(hub, site)
		_ = hub.Close()
	}()
	hub := Hub{TLSFirst: true}
	_, err = hub.dial(t.Context(), ln.Addr().String(), h.link.tls, time.Minute)
	if err == nil || errors.Is(err, errRejected) {
		t.Errorf("through a load balancer without a hub: %v", err)
	}
	_, err = hub.dial(t.Context(), ln.Addr().String(), h.link.tls, time.Minute)
	must(t, err)
}

func TestTunnelServesNoOtherProgram(t *testing.T) {
	t.Parallel()
	h := newSplitHub(t)
	h.linked(t)
	for _, own := range h.site.tunnels {
		for range 50 {
			idle, err := net.Dial("tcp", own.ln.Addr().String())
			must(t, err)
			t.Cleanup(func() { _ = idle.Close() })
		}
		if _, err := tls.Dial("tcp", own.ln.Addr().String(), &tls.Config{InsecureSkipVerify: true}); err == nil {
			t.Error("a handshake without the secret succeeds")
		}
	}
	h.link.moveTo(t.Context(), []hubServer{{name: "absent"}})
	h.linked(t)
}
