package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// newLogger passes raft's messages to slog, one level lower: elections are normal, and what the caller must know
// comes back as an error. Once stopping is set, connections are expected to fail, and all messages are for debugging.
func newLogger(log *slog.Logger, stopping *atomic.Bool) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Off, Output: io.Discard})
	l.RegisterSink(&slogSink{log: log, stopping: stopping, loggedAt: map[string]time.Time{}})
	return l
}

type slogSink struct {
	log      *slog.Logger
	stopping *atomic.Bool
	mu       sync.Mutex
	loggedAt map[string]time.Time // when a message was last logged
}

// repeatInterval is the minimum time between two identical messages about a replica. Raft reports an unreachable peer
// at every heartbeat, and a peer that asks for votes at each of its attempts.
const repeatInterval = time.Minute

func (s *slogSink) suppressed(msg string, args []any) bool {
	msg += peerOf(args)
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if at, ok := s.loggedAt[msg]; ok && now.Sub(at) < repeatInterval {
		return true
	}
	s.loggedAt[msg] = now
	return false
}

// closed reports whether the error is about a connection that this replica closed itself.
func closed(arg any) bool {
	err, _ := arg.(error)
	return errors.Is(err, net.ErrClosed)
}

// peerOf returns which replica a message is about, or "". Its other arguments are times and indexes, which change.
func peerOf(args []any) string {
	for i := 0; i+1 < len(args); i += 2 {
		switch args[i] {
		case "server-id", "from", "candidate", "peer", "target":
			return fmt.Sprint(" ", args[i+1])
		}
	}
	return ""
}

// Accept implements hclog.SinkAdapter.
func (s *slogSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	to := slog.LevelDebug
	switch {
	case s.stopping.Load(), slices.ContainsFunc(args, closed):
	case level >= hclog.Error && !s.suppressed(msg, args):
		to = slog.LevelWarn
	case level == hclog.Warn && !s.suppressed(msg, args):
		to = slog.LevelInfo
	}
	s.log.Log(context.Background(), to, "raft: "+msg, args...)
}
