// Package ops has what operators need from every daemon: a logger, metrics and health checks over HTTP, graceful
// shutdown on signals, and TLS from files. It keeps no state. The daemons and tests call it.
package ops

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/rubato-faas/rubato/api"
)

// NewLogger makes a logger that writes to w. level is debug, info, warn or error; format is text or json.
func NewLogger(w io.Writer, level, format string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, fmt.Errorf("ops logger: level %q: want debug, info, warn or error", level)
	}
	opts := &slog.HandlerOptions{Level: l, ReplaceAttr: withDetail}
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(w, opts)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, opts)), nil
	}
	return nil, fmt.Errorf("ops logger: format %q: want text or json", format)
}

// withDetail logs what an error hides from callers.
func withDetail(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindAny {
		if err, ok := a.Value.Any().(error); ok && api.IsHidden(err) {
			return slog.String(a.Key, api.Detail(err))
		}
	}
	return a
}

// NewRegistry makes a registry with metrics of the process and the Go runtime. Each daemon has its own registry, so
// that two daemons in one process do not share counters.
func NewRegistry() *prometheus.Registry {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collectors.NewGoCollector())
	return reg
}

// duplicateSignalWindow is how long after the first signal another SIGTERM counts as the same request to stop. Some
// tools send two: `timeout` signals the process and then its group, and shells and make pass on a signal that the whole
// group got. A SIGINT always counts, because people send it.
const duplicateSignalWindow = time.Second

// SignalContext turns SIGINT and SIGTERM into contexts. The first signal cancels soft: shut down gracefully. The second
// also cancels hard: stop at once. A SIGTERM within duplicateSignalWindow of the first signal does not count as the
// second. stop cancels both contexts and restores the default signal handling.
func SignalContext(parent context.Context) (soft, hard context.Context, stop func()) {
	hard, cancelHard := context.WithCancel(parent)
	soft, cancelSoft := context.WithCancel(hard)
	signals := make(chan os.Signal, 8) // buffered, so that no repeated signal is lost
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	var wg sync.WaitGroup
	wg.Go(func() { handleSignals(hard.Done(), signals, cancelSoft, cancelHard) })
	return soft, hard, func() {
		signal.Stop(signals)
		cancelHard()
		wg.Wait()
	}
}

// handleSignals calls first at the first signal and second at the second one. It returns after that, or when done is
// closed.
func handleSignals(done <-chan struct{}, signals <-chan os.Signal, first, second func()) {
	var asked time.Time
	for {
		select {
		case s := <-signals:
			switch {
			case asked.IsZero():
				asked = time.Now()
				first()
			case s == syscall.SIGTERM && time.Since(asked) < duplicateSignalWindow:
			default:
				second()
				return
			}
		case <-done:
			return
		}
	}
}
