package globald

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/coordinator/raftlog"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
)

const (
	// mailboxSize limits the functions that wait for the loop. When it is reached, post blocks.
	mailboxSize    = 1024
	requestTimeout = 10 * time.Second
)

// replica is what all components share: the log, the bus, and the goroutines on which they run.
type replica struct {
	id      string
	ctx     context.Context // done when the replica stops
	log     *slog.Logger
	raft    *raftlog.Log
	conn    *messaging.Conn
	mailbox chan func()
	tasks   *tasks.Group // work that must not block the loop
	hubKey  *keyring.HubSource
	links   unstoredLinks

	leads bool // owned by the loop
}

// post queues f for the loop. It returns false if the replica stops first.
func (r *replica) post(f func()) bool { return tasks.Send(r.ctx, r.mailbox, f) }

// spawn runs f as a task with a timeout.
func (r *replica) spawn(timeout time.Duration, f func(context.Context)) {
	r.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(r.ctx, timeout)
		defer cancel()
		f(ctx)
	})
}

// commit applies a command. Unlike with raftlog.Log.Apply, a rejection by the catalog is an error, too.
func (r *replica) commit(ctx context.Context, cmd catalog.Command) (catalog.Result, error) {
	result, err := r.raft.Apply(ctx, cmd)
	return result, cmp.Or(err, result.Err())
}

// warn logs a failure of this replica, unless it is stopping.
func (r *replica) warn(msg string, args ...any) {
	if r.ctx.Err() == nil {
		r.log.Warn(msg, append([]any{"replica", r.id}, args...)...)
	}
}
