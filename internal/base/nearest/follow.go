package nearest

import (
	"context"
	"time"

	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// MinSaving is the gain in round trip that is worth a reconnection.
	MinSaving = 20 * time.Millisecond
	// The first check is early, since the near server often starts just after its clients.
	firstCheck    = 15 * time.Second
	checkInterval = time.Minute
	// A connection moves once it has been idle for idleTime. Conn.Busy is called at busyInterval.
	idleTime     = 2 * time.Second
	busyInterval = 100 * time.Millisecond
)

// Conn is a connection to one of several servers. Follow calls its methods from one goroutine.
type Conn interface {
	// Server returns the current server, with the connection's own estimate of the round trip, or the zero value.
	Server() Server
	// Busy reports whether the connection is in use, or was since the last call.
	Busy() bool
	// Move reconnects to the first of the servers, or to one that is about as near.
	Move(ctx context.Context, servers []Server)
}

// Follow returns a connection to a near server after that has been down, since NATS stays with any server that works.
// A connection that is never idle stays, too. Follow returns when ctx is done.
func Follow(ctx context.Context, c Conn, addresses []string) { follow(ctx, c, addresses, Measure) }

func follow(ctx context.Context, c Conn, addresses []string, measure func(context.Context, ...string) []Server) {
	for delay := firstCheck; tasks.Sleep(ctx, delay); delay = checkInterval {
		current := c.Server()
		if current.RTT < MinSaving { // the usual case, which needs no probes
			continue
		}
		servers := measure(ctx, addresses...)
		saving := min(current.RTT, measure(ctx, current.Address)[0].RTT) - servers[0].RTT
		if saving >= MinSaving && awaitIdle(ctx, c) {
			c.Move(ctx, servers)
		}
	}
}

// awaitIdle gives up after checkInterval, when the measurements are stale.
func awaitIdle(ctx context.Context, c Conn) bool {
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	for since := time.Now(); tasks.Sleep(ctx, busyInterval); {
		if c.Busy() {
			since = time.Now()
		} else if time.Since(since) >= idleTime {
			return true
		}
	}
	return false
}
