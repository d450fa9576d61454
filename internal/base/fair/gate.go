package fair

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Gate limits concurrent requests to a shared server. Further requests wait, and their tenants take turns. Its users
// limit the number of waiters. It is safe for concurrent use.
//
// A distant server needs many concurrent requests, and a slow one few. So while requests wait, the limit rises with
// each one that completes within Target, and falls with each other one.
type Gate struct {
	// Least is the lowest limit. With a Target of 0, it is the only one.
	Least  int
	Target time.Duration
	// MaxWait is how long a request waits for its turn.
	MaxWait time.Duration

	mu            sync.Mutex
	inside, extra int
	waiting       map[string][]chan struct{} // by tenant, the oldest first
	turns         []string                   // the keys of waiting
}

// Do calls request in the tenant's turn. It returns false without calling it if MaxWait passes or ctx is done first.
func (g *Gate) Do(ctx context.Context, tenant string, request func()) bool {
	admitted := g.join(tenant)
	select {
	case <-admitted:
	case <-ctx.Done():
	case <-time.After(g.MaxWait):
	}
	withdrawn := g.withdraw(tenant, admitted)
	if withdrawn {
		return false
	}
	defer g.leave(time.Now())
	request()
	return true
}

func (g *Gate) join(tenant string) chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.waiting == nil {
		g.waiting = map[string][]chan struct{}{}
	}
	if _, hasTurn := g.waiting[tenant]; !hasTurn {
		g.turns = append(g.turns, tenant)
	}
	admitted := make(chan struct{})
	g.waiting[tenant] = append(g.waiting[tenant], admitted)
	g.admitLocked()
	return admitted
}

// withdraw removes a waiter, unless it was admitted.
func (g *Gate) withdraw(tenant string, admitted chan struct{}) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-admitted:
		return false
	default:
		g.waiting[tenant] = slices.DeleteFunc(g.waiting[tenant], func(c chan struct{}) bool { return c == admitted })
		return true
	}
}

func (g *Gate) leave(entered time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
	if len(g.turns) > 0 && time.Since(entered) < g.Target {
		g.extra++
	} else {
		g.extra = max(g.extra-1, 0)
	}
	g.admitLocked()
}

func (g *Gate) admitLocked() {
	for len(g.turns) > 0 && g.inside < g.Least+g.extra {
		tenant := g.turns[0]
		g.turns = g.turns[1:]
		waiters := g.waiting[tenant]
		delete(g.waiting, tenant)
		if len(waiters) > 0 {
			close(waiters[0])
			g.inside++
		}
		if len(waiters) > 1 {
			g.waiting[tenant] = waiters[1:]
			g.turns = append(g.turns, tenant)
		}
	}
}
