package raftlog

import (
	"bytes"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestNoWarningsWhileStopping(t *testing.T) {
	var buf bytes.Buffer
	var stopping atomic.Bool
	l := newLogger(slog.New(slog.NewTextHandler(&buf, nil)), &stopping)
	stopping.Store(true)
	if l.Error("failed to heartbeat to", "peer", "b:7081"); buf.Len() > 0 {
		t.Error(&buf)
	}
}

// While a replica is away, the others say so once for each, and not at every try.
func TestWarningsAreNotRepeated(t *testing.T) {
	var buf bytes.Buffer
	l := newLogger(slog.New(slog.NewTextHandler(&buf, nil)), new(atomic.Bool))
	for i := range 20 {
		l.Warn("failed to contact", "server-id", "b", "time", time.Duration(i))
		l.Warn("failed to contact", "server-id", "c", "time", time.Duration(i))
		l.Warn("rejecting pre-vote request since we have a leader", "from", "b:7081", "leader", "a:7081")
		l.Error("failed to heartbeat to", "peer", "b:7081", "backoff time", time.Duration(i))
	}
	if got := strings.Count(buf.String(), "\n"); got != 4 {
		t.Errorf("%d lines, want 4:\n%s", got, &buf)
	}
}
