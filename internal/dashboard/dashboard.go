// Package dashboard serves a web UI for a cluster. It listens on loopback only, and queries the cluster with the
// operator's token, which the page never sees. The page has a separate key, which is part of the URL that the operator
// opens: functions and other users of this machine can reach loopback, too.
package dashboard

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/base/hosts"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/setting"
)

//go:embed page
var page embed.FS

// keyHeader has the key in each request for data. Pages of other origins cannot send such a header.
const keyHeader = "X-Rubato-Key"

// policy is the content security policy: the page uses its own files only, and no other page can frame it.
const policy = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Deps are what a dashboard shows.
type Deps struct {
	Cluster *client.Client
	// Servers are the addresses that Cluster has. The page names the cluster by them.
	Servers []string
	// Diagnose returns what "rubato doctor" finds, as a value for JSON.
	Diagnose func(context.Context) any
	Log      *slog.Logger
}

// Dashboard is a server for one cluster.
type Dashboard struct {
	Deps
	key string
	ln  net.Listener
}

// Listen opens addr, whose host must be localhost or a loopback address. Port 0 takes a free one.
func Listen(ctx context.Context, addr string, deps Deps) (*Dashboard, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("%w: address %q: want host:port", api.ErrInvalid, addr)
	}
	if ip, err := netip.ParseAddr(host); host != "localhost" && (err != nil || !ip.IsLoopback()) {
		return nil, fmt.Errorf("%w: address %q: want a loopback address, such as 127.0.0.1:8000",
			api.ErrInvalid, addr)
	}
	ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("dashboard: %w", err)
	}
	return &Dashboard{Deps: deps, key: rand.Text(), ln: ln}, nil
}

// Resume opens a dashboard with the port and key that file has from the last start, so that open pages reconnect. If
// the port is taken, or other users have access to the file, it takes a free port and a new key. It updates the file.
func Resume(ctx context.Context, file string, deps Deps) (*Dashboard, error) {
	var last []byte
	if info, err := os.Lstat(file); err == nil && info.Mode() == 0o600 {
		last, _ = os.ReadFile(file) // without it, the URL is new
	}
	addr, key, _ := strings.Cut(strings.TrimPrefix(string(last), "http://"), "/#key=")
	if len(key) == len(rand.Text()) {
		if d, err := Listen(ctx, addr, deps); err == nil {
			d.key = key
			return d, nil
		}
	}
	d, err := Listen(ctx, "127.0.0.1:0", deps)
	if err != nil {
		return nil, err
	}
	if err := durable.Write(file, []byte(d.URL())); err != nil {
		return nil, errors.Join(fmt.Errorf("dashboard: %w", err), d.ln.Close())
	}
	return d, nil
}

// URL is the page's address with its key. Browsers do not send what follows "#".
func (d *Dashboard) URL() string { return "http://" + d.ln.Addr().String() + "/#key=" + d.key }

// grace is how long requests may continue after Serve's context is canceled. The page retries those that fail.
const grace = time.Second

// Serve handles requests until ctx is done.
func (d *Dashboard) Serve(ctx context.Context) error {
	limits := ops.DefaultLimits()
	limits.Grace, limits.Log = grace, d.Log
	return ops.Serve(ctx, d.ln, d.handler(), limits)
}

func (d *Dashboard) handler() http.Handler {
	files, err := fs.Sub(page, "page")
	if err != nil {
		panic(err) // the directory is embedded
	}
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServerFS(files))
	mux.HandleFunc("/api/", d.guard(d.proxy))
	mux.HandleFunc("/api", d.guard(func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, d.Servers)
	}))
	mux.HandleFunc("GET /api/diagnosis", d.guard(func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, http.StatusOK, d.Diagnose(r.Context()))
	}))
	mux.HandleFunc("GET /api/setting-labels", d.guard(settingLabels))
	mux.HandleFunc("POST /api/request", d.guard(d.testRequest))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		maps.Copy(w.Header(), http.Header{
			"Content-Security-Policy":      {policy},
			"Cross-Origin-Opener-Policy":   {"same-origin"},
			"Cross-Origin-Resource-Policy": {"same-origin"},
			"Referrer-Policy":              {"no-referrer"},
			"X-Content-Type-Options":       {"nosniff"},
			"Cache-Control":                {"no-store"},
		})
		if !hosts.Local(r.Host, nil) {
			fail(w, http.StatusForbidden, api.CodeDenied, fmt.Sprintf("host name %.100q is not allowed: "+
				"use the URL that the dashboard printed", r.Host))
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// settingLabels tells the page which settings of a function to show, and how.
func settingLabels(w http.ResponseWriter, _ *http.Request) {
	var labels []map[string]string
	for _, s := range setting.Versioned {
		if s.Label != "" {
			labels = append(labels, map[string]string{"json": s.JSON, "label": s.Label, "on": s.On})
		}
	}
	writeJSON(w, http.StatusOK, labels)
}

// guard rejects cross-origin requests, and those without the key.
func (d *Dashboard) guard(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := sameOrigin(r); err != nil {
			fail(w, http.StatusForbidden, api.CodeDenied, err.Error())
			return
		}
		if subtle.ConstantTimeCompare([]byte(r.Header.Get(keyHeader)), []byte(d.key)) != 1 {
			fail(w, http.StatusUnauthorized, api.CodeDenied, "the access key is missing or invalid: open the URL that "+
				"the dashboard printed at startup")
			return
		}
		h(w, r)
	}
}

// proxy forwards a request for /api/... to the cluster, as /v1/...
func (d *Dashboard) proxy(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, api.MaxPayloadBytes))
	if err != nil {
		fail(w, http.StatusRequestEntityTooLarge, api.CodeTooLarge, err.Error())
		return
	}
	path := "/v1" + r.URL.EscapedPath()[len("/api"):]
	if r.URL.RawQuery != "" {
		path += "?" + r.URL.RawQuery
	}
	header := r.Header.Clone()
	maps.DeleteFunc(header, func(name string, _ []string) bool { return !isForwarded(name) })
	resp, err := d.Cluster.Do(r.Context(), r.Method, path, header, body)
	if err != nil {
		writeClusterError(w, err)
		return
	}
	defer resp.Body.Close()
	for name, v := range resp.Header {
		if isForwarded(name) && w.Header()[name] == nil {
			w.Header()[name] = v
		}
	}
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, resp.Body) // fails only if one of the sides has disconnected
}

// isForwarded reports whether a header is proxied, in both directions: those of Rubato's API are, cookies are not.
func isForwarded(name string) bool {
	return name == "Content-Type" || name == "Idempotency-Key" || strings.HasPrefix(name, "X-") && name != keyHeader
}

var crossOrigin = http.NewCrossOriginProtection()

// sameOrigin rejects cross-origin requests, including GET, which crossOrigin would allow and which reads data here.
func sameOrigin(r *http.Request) error {
	as := *r
	as.Method = http.MethodPost
	return crossOrigin.Check(&as)
}

// writeClusterError relays an error of the cluster, or reports that no gateway is reachable.
func writeClusterError(w http.ResponseWriter, err error) {
	var e *client.Error
	switch {
	case errors.As(err, &e):
		writeJSON(w, e.Status, e)
	case errors.Is(err, api.ErrInvalid):
		fail(w, http.StatusBadRequest, api.CodeInvalid, err.Error())
	default:
		fail(w, http.StatusBadGateway, api.CodeOf(err), err.Error())
	}
}

func fail(w http.ResponseWriter, status int, code api.Code, message string) {
	writeJSON(w, status, client.Error{Code: code, Message: message})
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // fails only if the browser has disconnected
}
