package servers

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/rubato-faas/rubato/api"
)

// failure is the first fatal error of an embedded server. The servers report it to their logger and expect the logger
// to exit. A disabled logger is worse: etcd then exits silently, and the NATS server stays up but does nothing.
type failure struct {
	dir  string // data directory of the servers
	log  *slog.Logger
	once sync.Once
	gone chan struct{} // closed when err is set
	err  error
	// noSpace is set when a write of the NATS server has found the disk full. That is not fatal: see watchDisk.
	noSpace atomic.Bool

	mu     sync.Mutex
	logged map[string]time.Time // when an error of the NATS server was logged
}

func newFailure(dir string, log *slog.Logger) *failure {
	return &failure{dir: dir, log: log, gone: make(chan struct{})}
}

// Err returns the fatal error, or nil if there is none.
func (f *failure) Err() error {
	select {
	case <-f.gone:
		return f.err
	default:
		return nil
	}
}

func (f *failure) set(server, what string) {
	f.once.Do(func() {
		f.err = fmt.Errorf("%w: the embedded %s has failed: %s%s", api.ErrUnavailable, server, what, advice(what, f.dir))
		f.log.Error("embedded server has failed", "server", server, "err", what)
		close(f.gone)
	})
}

// advice returns advice for an error, or "" if there is none.
func advice(what, dir string) string {
	switch {
	case strings.Contains(what, syscall.EMFILE.Error()), strings.Contains(what, syscall.ENFILE.Error()),
		strings.Contains(what, "file descriptor limit"):
		return " (allow the process more open files: ulimit -n 4096)"
	case isNoSpace(what):
		return fmt.Sprintf(" (free space on the disk of %s, and start again: acknowledged data is kept)", dir)
	}
	return ""
}

func isNoSpace(what string) bool {
	return strings.Contains(what, syscall.ENOSPC.Error()) || strings.Contains(what, syscall.EDQUOT.Error())
}

// etcdLog returns a logger that receives only fatal errors. It terminates the reporting goroutine, not the process.
func (f *failure) etcdLog() *zap.Logger {
	exit := zapcore.WriteThenGoexit
	return zap.New(etcdFatalCore{f}, zap.WithFatalHook(exit), zap.WithPanicHook(exit))
}

// etcdFatalCore is a zapcore.Core.
type etcdFatalCore struct{ f *failure }

func (etcdFatalCore) Enabled(l zapcore.Level) bool        { return l >= zapcore.PanicLevel }
func (c etcdFatalCore) With([]zapcore.Field) zapcore.Core { return c }
func (etcdFatalCore) Sync() error                         { return nil }
func (c etcdFatalCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(e.Level) {
		return ce.AddCore(e, c)
	}
	return ce
}

func (c etcdFatalCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	var what strings.Builder
	what.WriteString(e.Message)
	for i := range fields {
		if err, ok := fields[i].Interface.(error); ok {
			what.WriteString(": " + err.Error())
		}
	}
	c.f.set("etcd", what.String())
	return nil
}

// natsLog receives the NATS server's fatal errors, and logs its other errors: as warnings, unless it stops storing.
type natsLog struct{ f *failure }

func (l natsLog) Fatalf(format string, args ...any) {
	l.f.set("NATS server", fmt.Sprintf(format, args...))
}

func (l natsLog) Errorf(format string, args ...any) {
	what := fmt.Sprintf(format, args...)
	hint := advice(what, l.f.dir)
	if isNoSpace(what) || strings.Contains(what, "JetStream out of") {
		l.f.noSpace.Store(true)
		hint = fmt.Sprintf(" (free space on the disk of %s: the server then recovers)", l.f.dir)
	}
	if distanceProbe.MatchString(what) || l.f.repeated(what, time.Now()) {
		return
	}
	level := slog.LevelWarn
	if strings.Contains(what, "DISABLED") { // JetStream stores nothing more, until the server starts again
		level = slog.LevelError
	}
	l.f.log.Log(context.Background(), level, "embedded NATS server", "err", what+hint)
}

// distanceProbe matches the error for a client that closes its connection at once, as package nearest does.
var distanceProbe = regexp.MustCompile(`TLS (leafnode )?handshake error: (EOF|.*connection reset by peer)$`)

// errorLogInterval suppresses duplicate errors of the NATS server, which repeats them for each message, or
// each second while another machine is down.
const errorLogInterval = time.Minute

// volatileParts are the parts of an error that differ each time: numbers of attempts, connections and their ports.
var volatileParts = regexp.MustCompile(` \(attempt \d+\)|:\d+`)

func (f *failure) repeated(what string, now time.Time) bool {
	const limit = 100 // different errors
	what = volatileParts.ReplaceAllString(what, "")
	f.mu.Lock()
	defer f.mu.Unlock()
	if at, ok := f.logged[what]; ok && now.Sub(at) < errorLogInterval {
		return true
	}
	if f.logged == nil || len(f.logged) >= limit {
		f.logged = map[string]time.Time{}
	}
	f.logged[what] = now
	return false
}

// Warnf treats warnings like errors: lost messages, or a stream that cannot be opened, are only a warning.
func (l natsLog) Warnf(format string, args ...any) {
	what := fmt.Sprintf(format, args...)
	if !slices.ContainsFunc(routineWarnings, func(w string) bool { return strings.HasPrefix(what, w) }) {
		l.Errorf(format, args...)
	}
}

// routineWarnings are logged by a healthy server at each start or shutdown.
var routineWarnings = []string{
	"Temporary storage directory", "JetStream initiating meta leader transfer", "Waiting for routing",
	"Metalayer blocking snapshot",
	"Plaintext passwords detected", // see addOpenLinks
}

func (natsLog) Noticef(string, ...any) {}
func (natsLog) Debugf(string, ...any)  {}
func (natsLog) Tracef(string, ...any)  {}
