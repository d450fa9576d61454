package daemons_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/schedule"
)

func TestScheduleRunsEveryTickAcrossARestart(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	dir := t.TempDir()
	cl, c := up(ctx, t, dir)
	example, err := functions.Find("upper")
	must(t, err)
	file := filepath.Join(t.TempDir(), "upper")
	must(t, os.WriteFile(file, example.Script(), 0o600))
	_, err = c.Deploy(ctx, client.Function{
		Name: "upper", Runtime: api.RuntimeProcess, Artifact: artifact(ctx, t, c, file), MemoryMB: 256,
	}, "")
	must(t, err)
	added, err := c.PutSchedule(ctx, "s", api.Schedule{Cron: "@every 1s", Function: "upper", Overlap: true})
	must(t, err)
	resultAfter := func(c *client.Client, after time.Time) (s client.Schedule) {
		polltest.Until(t, "a run has completed", func() bool {
			var err error
			s, err = c.Schedule(ctx, "s")
			return err == nil && s.Last != nil && s.Last.Tick.After(after)
		})
		return s
	}
	resultAfter(c, time.Time{})
	down(t, cl)

	_, c = up(ctx, t, dir)
	s := resultAfter(c, time.Now())
	for tick := time.Unix(added.SinceMs/1000+1, 0); !tick.After(s.Last.Tick); tick = tick.Add(time.Second) {
		finished(ctx, t, c, schedule.CallID("default", "s", tick.UnixMilli()))
	}
	if s.Missed+s.Overlapped > 0 {
		t.Errorf("skipped ticks: %+v", s)
	}
}
