package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/cluster"
)

func newDoctor(g *globals) *cobra.Command {
	var nats []string
	cmd := &cobra.Command{
		Use: "doctor", Short: "Look for faults in the cluster, and say what to do", Args: cobra.NoArgs,
		Long: `doctor asks every gateway of --server about the cluster: which parts do not answer, whether releases and clocks
fit, certificates, disks, permissions, whether the data has room and replicas, and which versions of functions run
without isolation. It changes nothing. It needs an operator's token.

A PROBLEM needs you now, a WARNING soon, a NOTE not at all. The exit code is 1 if there is a problem or a warning.`,
		Example: "  rubato doctor\n  rubato doctor --nats http://10.0.0.1:8222 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := g.client(); err != nil { // checks the flags
				return err
			}
			ctx, cancel := cmd.Context(), context.CancelFunc(func() {})
			if g.timeout > 0 {
				ctx, cancel = context.WithTimeout(ctx, g.timeout)
			}
			defer cancel()
			d := examine(g.askAll(ctx), askServers(ctx, nats), time.Now())
			if g.output == "json" {
				if err := writeJSON(cmd.OutOrStdout(), d); err != nil {
					return err
				}
			} else if _, err := io.WriteString(cmd.OutOrStdout(), d.text(terminalWidth(cmd.OutOrStdout()))); err != nil {
				return err
			}
			if n := d.toDo(); n > 0 {
				return fmt.Errorf("findings that need attention: %d", n)
			}
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&nats, "nats", nil,
		"URLs of the monitoring ports of NATS servers, to check that they sync each write, e.g. http://10.0.0.1:8222")
	return cmd
}

// askWithin limits the wait for one gateway or NATS server. A gateway itself waits for others, for up to 3 s.
const askWithin = 5 * time.Second

// gatewayAnswer is what is known of a gateway. Without a Report, Err has the reason.
type gatewayAnswer struct {
	URL    string
	Report *cluster.Report
	Err    error
	// Ahead is its clock minus that of this computer.
	Ahead time.Duration
	// CertEnds is when the certificate ends that it showed. Zero without TLS.
	CertEnds time.Time
}

// statusError is an answer of a gateway that is no report.
type statusError struct {
	status  int
	message string
}

func (e *statusError) Error() string { return fmt.Sprintf("%s (%d)", e.message, e.status) }

// askAll asks all gateways at once. It does not use package client, which is content with the first one that answers.
func (g *globals) askAll(ctx context.Context) []gatewayAnswer {
	roots, _ := g.roots() // client has checked it
	h := &http.Client{Timeout: askWithin, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, DisableKeepAlives: true,
	}}
	urls := strings.Split(g.server, ",")
	out := make([]gatewayAnswer, len(urls))
	var asking sync.WaitGroup
	for i, url := range urls {
		out[i].URL = strings.TrimRight(url, "/")
		asking.Go(func() { out[i].Err = g.askOne(ctx, h, &out[i]) })
	}
	asking.Wait()
	return out
}

func (g *globals) askOne(ctx context.Context, h *http.Client, a *gatewayAnswer) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, a.URL+"/v1/doctor", nil)
	if err != nil {
		return err
	}
	if token := cmp.Or(g.token, g.getenv("RUBATO_TOKEN")); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if g.tenant != "" {
		req.Header.Set("X-Tenant", g.tenant)
	}
	resp, err := h.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.TLS != nil && len(resp.TLS.PeerCertificates) > 0 {
		a.CertEnds = resp.TLS.PeerCertificates[0].NotAfter
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, wire.MaxViewBytes))
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		var e struct{ Message string }
		_ = json.Unmarshal(body, &e) // another server may answer with other text
		return &statusError{resp.StatusCode, cmp.Or(e.Message, fmt.Sprintf("%.100s", bytes.TrimSpace(body)))}
	}
	var r cluster.Report
	if err := json.Unmarshal(body, &r); err != nil {
		return err
	}
	if r.Zone == "" || r.Checkup == nil {
		return errors.New("the answer is not that of a gateway")
	}
	// The clock is read at the end of the answer, which takes little time after that.
	a.Report, a.Ahead = &r, time.Until(time.UnixMilli(r.UnixMs))
	return nil
}

// natsAnswer is what a NATS server's monitoring port says.
type natsAnswer struct {
	URL        string
	SyncAlways bool
	Err        error
}

// askServers reads the configuration of JetStream from each NATS server. Clients of NATS cannot see it.
func askServers(ctx context.Context, urls []string) []natsAnswer {
	h := &http.Client{Timeout: askWithin}
	out := make([]natsAnswer, len(urls))
	var asking sync.WaitGroup
	for i, url := range urls {
		out[i].URL = strings.TrimRight(url, "/")
		asking.Go(func() { out[i].SyncAlways, out[i].Err = syncs(ctx, h, out[i].URL) })
	}
	asking.Wait()
	return out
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
