package servers

import (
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
	var link tunnel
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
	cfg.Domain, cfg.TLS.CA, cfg.Hub = "shop", ca.File, Hub{Joined: true}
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
