package raftlog

import (
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// fullStore fails all writes while full is set.
type fullStore struct {
	raft.StableStore
	full atomic.Bool
}

func (s *fullStore) SetUint64(key []byte, val uint64) error {
	if s.full.Load() {
		return syscall.ENOSPC
	}
	return s.StableStore.SetUint64(key, val)
}

func TestElectionWaitsForDiskSpace(t *testing.T) {
	for _, freed := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			logs, snaps, stop := raft.NewInmemStore(), raft.NewInmemSnapshotStore(), make(chan struct{})
			disk, log := &fullStore{StableStore: logs}, slog.New(slog.DiscardHandler)
			addr, streams := raft.NewInmemTransport("a")
			conf := raft.DefaultConfig()
			conf.LocalID, conf.LogLevel = "a", "off"
			alone := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: addr}}}
			if err := raft.BootstrapCluster(conf, logs, disk, snaps, streams, alone); err != nil {
				t.Fatal(err)
			}
			disk.full.Store(true)
			r, err := raft.NewRaft(conf, newFSM(), logs, termStore{disk, stop, log}, snaps, streams)
			if err != nil {
				t.Fatal(err)
			}
			select {
			case <-r.LeaderCh():
				t.Error("it leads in a term that is not stored")
			case <-time.After(10 * conf.ElectionTimeout):
			}
			if freed {
				disk.full.Store(false)
				<-r.LeaderCh()
			}
			close(stop)
			if err := r.Shutdown().Error(); err != nil {
				t.Error(err)
			}
		})
	}
}
