package daemons

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/zonesched/zoned"
)

// lateElector begins to campaign only after the first request has arrived, unless the host is very busy.
type lateElector struct{ membership.Elector }

func (e lateElector) Run(ctx context.Context, changed func(membership.Leadership)) error {
	tasks.Sleep(ctx, 100*time.Millisecond)
	return e.Elector.Run(ctx, changed)
}

// firstResponse starts a scheduler, and at once asks it whether it is ready.
func firstResponse(s *secured, change func(*Zone)) (status int, body string) {
	z, err := NewZone(s.ctx, s.cfg, quiet, Hooks{Zone: func(deps zoned.Deps) zoned.Deps {
		deps.Elector = lateElector{deps.Elector}
		return deps
	}})
	if err != nil {
		s.t.Fatal(err)
	}
	change(z)
	ctx, stop := context.WithCancel(s.ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = z.Run(ctx) })
	defer running.Wait()
	defer stop()
	status, body, err = s.get("https://"+z.Addr+"/readyz", ops.TLSFiles{CA: s.ca.File, Cert: s.cert, Key: s.key})
	if err != nil {
		s.t.Fatal(err)
	}
	return status, body
}

func TestFirstRequestWaitsForTheElection(t *testing.T) {
	t.Parallel()
	status, body := firstResponse(newSecured(t), func(z *Zone) { z.startGrace = time.Hour })
	if status != http.StatusOK {
		t.Errorf("got %d %s", status, body)
	}
}

func TestSchedulerThatCannotStartSaysWhy(t *testing.T) {
	t.Parallel()
	s := newSecured(t)
	s.cfg.Zone.Dir = t.TempDir() // no catalog, and no coordinator that has one
	status, body := firstResponse(s, func(*Zone) {})
	if status != http.StatusServiceUnavailable || !strings.Contains(body, "no catalog") {
		t.Errorf("got %d %s", status, body)
	}
}
