package raftlog

import (
	"errors"
	"log/slog"
	"runtime"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// termKey is where raft stores its current term.
	termKey = "CurrentTerm"
	// termRetryInterval is the time between two attempts to store the term on a full disk.
	termRetryInterval = 100 * time.Millisecond
)

// termStore waits for space if the disk is too full to store the current term. Raft would panic, and take all other
// daemons of the process with it. To its peers, the waiting replica looks as if it were down.
type termStore struct {
	raft.StableStore
	stop <-chan struct{}
	log  *slog.Logger
}

func (s termStore) SetUint64(key []byte, val uint64) error {
	if string(key) != termKey {
		return s.StableStore.SetUint64(key, val)
	}
	if stored, _ := s.GetUint64(key); stored == val { // as at each start, which must not wait; a missing term is 0
		return nil
	}
	for attempt := 0; ; attempt++ {
		err := s.StableStore.SetUint64(key, val)
		if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
			return err
		}
		if attempt == 0 {
			s.log.Warn("cannot store the raft term: waiting for disk space", "err", err)
		}
		select {
		case <-time.After(termRetryInterval):
		case <-s.stop:
			runtime.Goexit() // raft would panic after an error, and must not act in a term that is not stored
		}
	}
}
