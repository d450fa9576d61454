package daemons_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/cmdline"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

// A daemon that is stopped while it waits for a NATS server returns no error.
func TestStopDuringStart(t *testing.T) {
	t.Parallel()
	stopDuringStart(t, daemons.ZoneProgram(), func(c *daemons.ZoneConfig) *natsbus.Config { return &c.NATS })
	stopDuringStart(t, daemons.GlobalProgram(), func(c *daemons.GlobalConfig) *natsbus.Config { return &c.NATS })
	stopDuringStart(t, daemons.NodeProgram(), func(c *daemons.NodeConfig) *natsbus.Config {
		c.Node.Dir = t.TempDir()
		return &c.NATS
	})
}

func stopDuringStart[T any](t *testing.T, spec cmdline.Spec[T], configure func(*T) *natsbus.Config) {
	t.Helper()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	configure(&spec.Default).URLs = []string{"nats://" + silent.Addr().String()}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() {
		done <- spec.Run(ctx, spec.Default, slog.New(slog.DiscardHandler))
		_ = silent.Close()
	}()
	conn, err := silent.Accept()
	if err != nil {
		t.Fatalf("%s did not connect: %v", spec.Name, <-done)
	}
	defer func() { _ = conn.Close() }()
	stop()
	if err := <-done; err != nil {
		t.Errorf("%s: %v", spec.Name, err)
	}
}

// Coordinators that stop together do not report each other as failed.
func TestDownLogsNoRaftWarnings(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer // the handler serializes writes
	level := new(slog.LevelVar)
	level.Set(slog.LevelError + 1)
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: level})))
	o.Zones = nil
	c, err := daemons.Up(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	level.Set(slog.LevelWarn)
	if err := c.Down(); err != nil {
		t.Error(err)
	}
	if strings.Contains(log.String(), `WARN msg="raft`) {
		t.Error(&log)
	}
}
