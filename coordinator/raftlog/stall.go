package raftlog

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// stallTimeout is how long a write of the log takes before it counts as hung.
const stallTimeout = 5 * time.Second

var errSteppedAside = errors.New("this replica has stopped leading, since its disk hangs")

// Stalled reports whether a write of the log hangs.
func (l *Log) Stalled() bool {
	write := l.writes.pending.Load()
	return write != nil && time.Since(write.began) > stallTimeout
}

// StepAside makes the followers of a stalled leader elect another one. Raft cannot transfer leadership then, since its
// main loop waits for the disk, while other goroutines still send heartbeats. So the replica sends nothing until the
// write completes. To raft, that is a network partition.
func (l *Log) StepAside() {
	write := l.writes.pending.Load()
	if write != nil && l.Stalled() {
		write.steppedAside.Store(true)
		l.ready.Store(0) // it counts as the leader again only if it can commit
		l.signalWatch()
	}
}

func (l *Log) signalWatch() {
	select {
	case l.observed <- raft.Observation{}:
	default:
	}
}

// watchedStore knows the write in progress. Only raft's main loop writes entries.
type watchedStore struct {
	raft.LogStore
	pending   atomic.Pointer[pendingWrite]
	completed func()
}

type pendingWrite struct {
	began        time.Time
	steppedAside atomic.Bool
}

func (s *watchedStore) StoreLogs(logs []*raft.Log) error {
	s.pending.Store(&pendingWrite{began: time.Now()})
	err := s.LogStore.StoreLogs(logs)
	s.pending.Store(nil)
	s.completed()
	return err
}

func (s *watchedStore) steppedAside() bool {
	write := s.pending.Load()
	return write != nil && write.steppedAside.Load()
}

// watchedConn is a dialed connection. It fails after StepAside.
type watchedConn struct {
	net.Conn
	owner *streamLayer
}

func (c watchedConn) Write(b []byte) (int, error) {
	l := c.owner.log.Load()
	if l != nil && l.writes.steppedAside() {
		return 0, errSteppedAside
	}
	return c.Conn.Write(b)
}
