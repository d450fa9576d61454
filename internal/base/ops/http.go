package ops

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/net/netutil"
)

// MaxScrapes limits concurrent requests for metrics.
const MaxScrapes = 4

// Handler serves /metrics, /healthz and /readyz. /healthz returns 200 while the process runs. /readyz returns 503 and
// the reason if ready returns an error, so that load balancers stop sending requests. If remark returns a text, /readyz
// returns 200 with it: the daemon is degraded, but works.
func Handler(metrics prometheus.Gatherer, ready func() error, remark func() string) http.Handler {
	mux := http.NewServeMux()
	reg, _ := metrics.(prometheus.Registerer) // for the handler's own errors
	mux.Handle("GET /metrics", promhttp.HandlerFor(metrics,
		promhttp.HandlerOpts{Registry: reg, MaxRequestsInFlight: MaxScrapes}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { respond(w, http.StatusOK, "ok\n") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := ready(); err != nil {
			respond(w, http.StatusServiceUnavailable, err.Error()+"\n")
			return
		}
		if r := remark(); r != "" {
			respond(w, http.StatusOK, "ok, but "+r+"\n")
			return
		}
		respond(w, http.StatusOK, "ok\n")
	})
	return mux
}

func respond(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text) // fails only if the client has disconnected
}

// Limits are those of an HTTP server. The time for a request's body and its response is left to the handlers.
type Limits struct {
	// ReadHeader limits the time for the headers of a request (default 5s), so that slow clients do not hold
	// connections.
	ReadHeader time.Duration
	// Idle limits how long a connection stays open without a request (default 60s).
	Idle time.Duration
	// Grace is how long running requests may continue after the context is done (default 10s).
	Grace time.Duration
	// MaxHeaderBytes limits the headers of a request (default 64 KiB).
	MaxHeaderBytes int
	// MaxConns limits open connections (default 4096). More clients wait in the kernel's backlog.
	MaxConns int
	// TLS, if set, makes the server use TLS.
	TLS *tls.Config
	// Log receives the server's own errors; nil drops them.
	Log *slog.Logger
}

// DefaultLimits fit a gateway, and the health checks of all daemons.
func DefaultLimits() Limits {
	return Limits{
		ReadHeader: 5 * time.Second, Idle: 60 * time.Second, Grace: 10 * time.Second,
		MaxHeaderBytes: 64 << 10, MaxConns: 4096,
	}
}

// Serve handles requests until ctx is done. Then it drains its connections, lets running requests finish for at most
// l.Grace, and returns nil if all did. It closes ln. The contexts of requests are not canceled with ctx, but after the
// grace period.
func Serve(ctx context.Context, ln net.Listener, h http.Handler, l Limits) error {
	base, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	p := drainer{idle: map[net.Conn]bool{}}
	srv := &http.Server{
		Handler:           p.handler(h),
		ConnState:         p.note,
		ReadHeaderTimeout: l.ReadHeader, IdleTimeout: l.Idle,
		MaxHeaderBytes: l.MaxHeaderBytes,
		BaseContext:    func(net.Listener) context.Context { return base },
	}
	srv.Protocols = new(http.Protocols)
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetHTTP2(true)
	srv.Protocols.SetUnencryptedHTTP2(true) // for gRPC without TLS
	log := cmp.Or(l.Log, slog.New(slog.DiscardHandler))
	srv.ErrorLog = slog.NewLogLogger(log.Handler(), slog.LevelWarn)
	if l.MaxConns > 0 {
		ln = netutil.LimitListener(ln, l.MaxConns)
	}
	if l.TLS != nil {
		c := l.TLS.Clone()
		c.NextProtos = []string{"h2", "http/1.1"} // like http.Server.ServeTLS
		ln = tls.NewListener(ln, c)
	}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(ln) }()

	select {
	case err := <-served: // the listener failed
		abort()
		return errors.Join(fmt.Errorf("ops serve: %w", err), srv.Close())
	case <-ctx.Done():
	}
	// The listener closes first. Otherwise the clients that drain asks to disconnect would connect again, and Shutdown
	// would drop their requests. A client that cannot connect knows that a retry elsewhere is safe.
	_ = ln.Close() // it fails only if it is closed already
	<-served       //nolint:errcheck // it only says that the listener has closed
	p.drain()
	grace, cancel := context.WithTimeout(base, l.Grace)
	defer cancel()
	err := srv.Shutdown(grace)
	if err != nil {
		abort()
		return errors.Join(fmt.Errorf("ops serve: requests still ran after %v: %w", l.Grace, err), srv.Close())
	}
	return nil
}
