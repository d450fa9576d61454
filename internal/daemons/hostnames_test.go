package daemons

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/base/ops"
)

// Host names of functions have certificates of their own, which can be renewed, and no paths of the scheduler.
func TestHostNamesOverTLS(t *testing.T) {
	t.Parallel()
	s := newSecured(t)
	s.cfg.HTTP.TLS.CA = ""
	s.cfg.HTTP.TLS.Cert, s.cfg.HTTP.TLS.Key = s.ca.Issue("api.example.org")
	wildCert, wildKey := s.ca.Issue("*.fn.example.com", "*.example.org")
	shopCert, shopKey := s.ca.Issue("shop.example.org")
	file := filepath.Join(t.TempDir(), "zone.yaml")
	err := os.WriteFile(file, fmt.Appendf(nil, `gateway:
  domain: fn.example.com
  custom_domains: {shop.example.org: shop.acme, blog.example.org: "blog:live"}
  certificates: {%q: %q, %q: %q}
`, wildCert, wildKey, shopCert, shopKey), 0o600)
	if err == nil {
		err = conf.Load(&s.cfg, conf.Options{File: file})
	}
	if err != nil {
		t.Fatal(err)
	}
	z, err := NewZone(s.ctx, s.cfg, quiet, Hooks{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(s.ctx)
	ended := make(chan error, 1)
	go func() { ended <- z.Run(ctx) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	trusting := ops.TLSFiles{CA: s.ca.File}
	s.answers(z, trusting, http.StatusOK)
	client, err := trusting.Client()
	if err != nil {
		t.Fatal(err)
	}
	want := func(host string, status int, names string) {
		t.Helper()
		for _, path := range []string{"/healthz", "/readyz", "/servingz", "/metrics"} {
			status := status
			if path == "/servingz" && status == http.StatusOK { // the zone has no node
				status = http.StatusServiceUnavailable
			}
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+z.Addr+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Host = host
			config := &tls.Config{RootCAs: client.RootCAs, ServerName: host}
			resp, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if got := strings.Join(resp.TLS.PeerCertificates[0].DNSNames, " "); resp.StatusCode != status || got != names {
				t.Errorf("%s%s: %d with a certificate for %s, want %d and %s", host, path, resp.StatusCode, got, status, names)
			}
		}
	}
	want("api.example.org", http.StatusOK, "api.example.org")
	want("shop.fn.example.com", http.StatusNotFound, "*.fn.example.com *.example.org") // no function is deployed
	want("blog.example.org", http.StatusNotFound, "*.fn.example.com *.example.org")
	want("shop.example.org", http.StatusNotFound, "shop.example.org")

	newCert, newKey := s.ca.Issue("shop.example.org", "blog.example.org")
	if err := os.Rename(newCert, shopCert); err != nil {
		t.Fatal(err)
	}
	want("shop.example.org", http.StatusNotFound, "shop.example.org") // the key does not fit yet
	if err := s.cfg.Validate(); err == nil || !strings.Contains(err.Error(), shopCert) {
		t.Errorf("a certificate with another key: %v", err)
	}
	if err := os.Rename(newKey, shopKey); err != nil {
		t.Fatal(err)
	}
	want("blog.example.org", http.StatusNotFound, "shop.example.org blog.example.org")

	s.cfg.HTTP.TLS = ops.TLSFiles{}
	if err := s.cfg.Validate(); err == nil || !strings.Contains(err.Error(), "want http.tls") {
		t.Errorf("certificates without HTTPS: %v", err)
	}
}
