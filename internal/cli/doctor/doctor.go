// Package doctor diagnoses a running cluster. It collects the reports of all gateways (report.Report), compares them,
// and says what to do about each finding. It changes nothing. "rubato doctor" calls it, and its messages name that
// command's flags. What a daemon checks on its own machine is in package health.
package doctor

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

// Options say whom to query.
type Options struct {
	// Gateways are base URLs. Token is an operator's, and Roots verify the gateways' certificates (nil: the system's).
	Gateways      []string
	Token, Tenant string
	Roots         *x509.CertPool
	// TokenSource replaces Token, unless it is nil.
	TokenSource func(context.Context) (string, error)
	// NATS are URLs of the monitoring ports of NATS servers.
	NATS []string
}

// Run checks a cluster. What does not respond is a finding, not an error.
func Run(ctx context.Context, o *Options) *Diagnosis {
	// Not package client, which stops at the first gateway that responds.
	h := &http.Client{Timeout: queryTimeout, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: o.Roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true,
	}}
	gateways := queryAll(o.Gateways, func(url string) gatewayResponse {
		g := gatewayResponse{URL: url}
		g.Err = o.queryGateway(ctx, h, &g)
		return g
	})
	return diagnose(gateways, queryNATS(ctx, o.NATS), time.Now())
}

// queryTimeout limits the wait for one gateway or NATS server. A gateway itself waits for others, for up to 3 s.
const queryTimeout = 5 * time.Second

// queryAll queries all URLs concurrently.
func queryAll[T any](urls []string, query func(url string) T) []T {
	out := make([]T, len(urls))
	var wg sync.WaitGroup
	for i, url := range urls {
		wg.Go(func() { out[i] = query(strings.TrimRight(url, "/")) })
	}
	wg.Wait()
	return out
}

// gatewayResponse is what is known of a gateway. Without a Report, Err has the reason.
type gatewayResponse struct {
	URL    string
	Report *report.Report
	Err    error
	// Ahead is its clock minus the local one.
	Ahead time.Duration
	// CertExpiry is when the certificate that it presented expires. Zero without TLS.
	CertExpiry time.Time
}

// statusError is a response of a gateway that is no report.
type statusError struct {
	status  int
	message string
}

func (e *statusError) Error() string { return fmt.Sprintf("%s (%d)", e.message, e.status) }

func (o *Options) queryGateway(ctx context.Context, h *http.Client, a *gatewayResponse) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.URL+"/v1/doctor", nil)
	if err != nil {
		return err
	}
	token := o.Token
	if o.TokenSource != nil {
		if token, err = o.TokenSource(ctx); err != nil {
			return err
		}
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if o.Tenant != "" {
		req.Header.Set("X-Tenant", o.Tenant)
	}
	resp, err := h.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.TLS != nil && len(resp.TLS.PeerCertificates) > 0 {
		a.CertExpiry = resp.TLS.PeerCertificates[0].NotAfter
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, wire.MaxViewBytes))
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		var e struct{ Message string }
		_ = json.Unmarshal(body, &e) // another server may respond with other text
		return &statusError{resp.StatusCode, cmp.Or(e.Message, fmt.Sprintf("%.100s", bytes.TrimSpace(body)))}
	}
	var r report.Report
	if err := json.Unmarshal(body, &r); err != nil {
		return err
	}
	if r.Zone == "" || r.HealthCheck == nil {
		return errors.New("the response is not from a Rubato gateway")
	}
	// The clock is read at the end of the response, which takes little time after that.
	a.Report, a.Ahead = &r, time.Until(time.UnixMilli(r.UnixMs))
	return nil
}

// natsResponse is what a NATS server's monitoring port says.
type natsResponse struct {
	URL        string
	SyncAlways bool
	Err        error
}

// queryNATS reads the configuration of JetStream from each NATS server. Clients of NATS cannot see it.
func queryNATS(ctx context.Context, urls []string) []natsResponse {
	h := &http.Client{Timeout: queryTimeout}
	return queryAll(urls, func(url string) natsResponse {
		always, err := syncs(ctx, h, url)
		return natsResponse{url, always, err}
	})
}

func syncs(ctx context.Context, h *http.Client, url string) (bool, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/jsz", nil)
	if err != nil {
		return false, err
	}
	resp, err := h.Do(req)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	var jsz struct {
		Server string `json:"server_id"`
		Config struct {
			SyncAlways bool `json:"sync_always"`
		} `json:"config"`
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, wire.MaxViewBytes)).Decode(&jsz)
	if err != nil || jsz.Server == "" {
		return false, errors.New("this is not the monitoring port of a NATS server (http_port in nats.conf)")
	}
	return jsz.Config.SyncAlways, nil
}
