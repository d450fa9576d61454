package daemons

import (
	"context"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/internal/base/ops"
)

const (
	// servingInterval is how long the leader's reply is reused. Anybody may request /servingz.
	servingInterval = 500 * time.Millisecond
	// servingTimeout is below the usual timeouts of load balancers.
	servingTimeout = 1500 * time.Millisecond
)

// stateHandler serves statePaths.
func (z *Zone) stateHandler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", ops.Handler(z.reg, z.Ready, z.conn.remark))
	mux.Handle("GET /servingz", &serving{zone: z, refresh: rate.Sometimes{Interval: servingInterval}})
	return mux
}

// serving tells load balancers whether a gateway should get calls. Unlike readiness, that needs a node or a grant.
type serving struct {
	zone    *Zone
	refresh rate.Sometimes
	reply   atomic.Pointer[error] // of the leader
}

func (s *serving) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := s.check(r.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_, _ = io.WriteString(w, "ok\n") // an error means that the caller has left
}

func (s *serving) check(ctx context.Context) error {
	if err := s.zone.Ready(); err != nil {
		return err
	}
	s.refresh.Do(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), servingTimeout)
		defer cancel()
		err := s.zone.Daemon.Admin.Serving(ctx)
		s.reply.Store(&err)
	})
	return *s.reply.Load()
}
