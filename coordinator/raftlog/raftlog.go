// Package raftlog replicates the coordinator's catalog with raft: a log on disk, snapshots and leader election. It is
// the only package that imports hashicorp/raft. What may be decided is up to the catalog. globald is its user. Two bugs
// of the library are fixed here: see voteStore and transport.
//
// A Log is safe for concurrent use. MaxInFlight limits commands and reads. No call of a function may wait for it:
// a command waits for the disks of a majority, and a failover takes about twice the heartbeat timeout.
package raftlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

const (
	// keepSnapshots is how many snapshots stay on disk: the newest, and another one in case that is damaged.
	keepSnapshots = 2
	// lockTimeout limits the wait for another process that still uses the directory.
	lockTimeout = time.Second
	// enqueueTimeout limits the wait for raft's own queue, which is normally short.
	enqueueTimeout = time.Second
)

// NotLeaderError tells that this replica cannot handle the request, and which one can.
type NotLeaderError struct {
	// Leader is the id of the leader, as far as this replica knows. It is empty if there is none.
	Leader string
}

func (e *NotLeaderError) Error() string {
	if e.Leader == "" {
		return "no leader: " + api.ErrUnavailable.Error()
	}
	return fmt.Sprintf("not the leader, %s is: %v", e.Leader, api.ErrUnavailable)
}

// Unwrap makes errors.Is find api.ErrUnavailable.
func (e *NotLeaderError) Unwrap() error { return api.ErrUnavailable }

// Log is one replica. Close it after use.
type Log struct {
	cfg     Config
	log     *slog.Logger
	raft    *raft.Raft
	fsm     *fsm
	store   *raftboltdb.BoltStore
	writes  watchedStore
	streams transport

	slots chan struct{}
	// ready is the term in which this replica leads and has applied everything that earlier leaders committed.
	ready atomic.Uint64
	// stopping is set by ExpectStop.
	stopping atomic.Bool

	changed  func(string, bool)
	readers  func(context.Context, int, []string) error
	observer *raft.Observer
	observed chan raft.Observation
	stop     chan struct{}
	once     sync.Once
	done     chan struct{}
	closeErr error

	mu      sync.Mutex // makes sure that no wait is added after closing is set
	closing bool
	waits   sync.WaitGroup
}

// Open starts a replica in its directory. If that is empty, the replica joins the cluster of its peers,
// or starts a new one: see bootstrap.
func Open(cfg Config, deps Deps) (*Log, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("raftlog open: %w", err)
	}
	l := &Log{
		cfg: cfg, log: deps.log().With("replica", cfg.ID), fsm: newFSM(), changed: deps.LeaderChanged,
		readers: deps.CheckReaders,
		slots:   make(chan struct{}, MaxInFlight), observed: make(chan raft.Observation, 16),
		stop: make(chan struct{}), done: make(chan struct{}),
	}
	if err := l.open(deps.Listener); err != nil {
		return nil, fmt.Errorf("raftlog open %s: %w", cfg.Dir, err)
	}
	l.observer = raft.NewObserver(l.observed, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		}
		return false
	})
	l.raft.RegisterObserver(l.observer)
	l.streams.layer.log.Store(l)
	l.waits.Go(l.watch)
	l.waits.Go(l.bootstrap)
	return l, nil
}

func (l *Log) open(listener net.Listener) (err error) {
	var undo []func()
	defer func() {
		if err == nil {
			return
		}
		for _, f := range slices.Backward(undo) {
			f()
		}
	}()
	if listener != nil {
		undo = append(undo, func() { _ = listener.Close() })
	}
	logger := newLogger(l.log, &l.stopping)
	if err := os.MkdirAll(l.cfg.Dir, 0o700); err != nil {
		return err
	}
	l.store, err = raftboltdb.New(raftboltdb.Options{
		Path: filepath.Join(l.cfg.Dir, "raft.db"), BoltOptions: &bbolt.Options{Timeout: lockTimeout},
	})
	if err != nil {
		return fmt.Errorf("raft.db (is another process using it?): %w", err)
	}
	undo = append(undo, func() { _ = l.store.Close() })
	snaps, err := raft.NewFileSnapshotStoreWithLogger(l.cfg.Dir, keepSnapshots, logger)
	if err != nil {
		return err
	}
	if listener == nil {
		if listener, err = net.Listen("tcp", l.cfg.Bind); err != nil {
			return err
		}
		undo = append(undo, func() { _ = listener.Close() })
	}
	l.streams = newTransport(newStreamLayer(listener, l.cfg.Peers[l.cfg.ID], l.cfg.TLS), logger)
	undo = append(undo, func() { _ = l.streams.Close() })

	conf, stable := l.raftConfig(), &voteStore{StableStore: termStore{l.store, l.stop, l.log}}
	conf.Logger = logger
	l.writes = watchedStore{LogStore: l.store, completed: l.signalWatch}
	l.raft, err = raft.NewRaft(conf, l.fsm, &l.writes, stable, snaps, l.streams)
	return err
}

// bootstrap starts a new cluster when every peer replies that it has no state either. Otherwise a majority with lost
// disks would elect a leader and continue with an empty catalog, although the other replicas still have the old one.
// Such replicas wait, and get the log from the others. Several replicas may start the cluster at the same time: they
// all write the same first entry.
func (l *Log) bootstrap() {
	const warnInterval = 10 * time.Second    // between two warnings
	next := time.Now().Add(warnInterval / 3) // the first one comes early, but not while a busy machine starts
	for wait := time.Duration(0); ; wait = l.cfg.heartbeat() / 2 {
		select {
		case <-time.After(wait):
		case <-l.stop:
			return
		}
		if len(l.raft.GetConfiguration().Configuration().Servers) > 0 {
			return // it has state, or got it from a leader
		}
		blocking := l.peersWithState()
		if len(blocking) == 0 {
			err := l.raft.BootstrapCluster(l.cfg.servers()).Error()
			if err != nil && !errors.Is(err, raft.ErrCantBootstrap) && !errors.Is(err, raft.ErrRaftShutdown) {
				l.log.Error("cannot start a new cluster", "err", err)
			}
			return
		}
		if time.Now().After(next) {
			next = time.Now().Add(warnInterval)
			l.log.Warn("no data here: waiting for a leader, or until all peers report that they have no data either",
				"not", blocking)
		}
	}
}

// peersWithState lists the peers that have state, or do not reply. It asks with a pre-vote for term 0, which changes
// nothing. A peer that never took part in an election replies with term 0.
func (l *Log) peersWithState() (peers []string) {
	servers := l.cfg.servers().Servers
	replies := make(chan string, len(servers))
	for _, s := range servers {
		if s.ID == raft.ServerID(l.cfg.ID) {
			replies <- ""
			continue
		}
		go func() { // it exits after rpcTimeout, even if this replica stops
			ask := &raft.RequestPreVoteRequest{
				ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(l.cfg.ID), Addr: []byte(l.cfg.Peers[l.cfg.ID])}
			var resp raft.RequestPreVoteResponse
			if err := l.streams.RequestPreVote(s.ID, s.Address, ask, &resp); err != nil || resp.Term > 0 {
				replies <- string(s.ID)
				return
			}
			replies <- ""
		}()
	}
	for range servers {
		select {
		case id := <-replies:
			if id != "" {
				peers = append(peers, id)
			}
		case <-l.stop:
			return l.cfg.peerIDs()
		}
	}
	slices.Sort(peers)
	return peers
}

// commitTimeout is how often an idle leader repeats its commit index, so followers apply the last entry up to twice
// this much later. The default of 50 ms is most of an idle coordinator's work.
const commitTimeout = 500 * time.Millisecond

func (l *Log) raftConfig() *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(l.cfg.ID)
	conf.HeartbeatTimeout, conf.ElectionTimeout = l.cfg.heartbeat(), l.cfg.Election
	conf.LeaderLeaseTimeout = cmp.Or(l.cfg.Lease, l.cfg.heartbeat())
	conf.SnapshotThreshold, conf.TrailingLogs = l.cfg.SnapshotThreshold, l.cfg.KeepEntries
	conf.CommitTimeout = commitTimeout
	conf.NoLegacyTelemetry = true
	return conf
}

func (c *Config) servers() raft.Configuration {
	var out raft.Configuration
	for _, id := range c.peerIDs() {
		out.Servers = append(out.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(c.Peers[id])})
	}
	return out
}

// Apply commits and applies a command, and returns the catalog's result. A replica that does not lead returns a
// NotLeaderError. After api.ErrUnavailable or api.ErrDeadline, the command may still be committed later: retry it with
// the same RequestID.
func (l *Log) Apply(ctx context.Context, cmd catalog.Command) (catalog.Result, error) {
	if err := cmd.Validate(); err != nil {
		return catalog.Result{}, api.Hide(fmt.Errorf("raftlog apply %v: %w", cmd, err), err.Error())
	}
	raw, err := catalog.EncodeCommand(cmd)
	if err != nil {
		return catalog.Result{}, fmt.Errorf("raftlog apply: %w", err)
	}
	if err := l.MayWrite(ctx, cmd.Version()); err != nil {
		return catalog.Result{}, api.Hide(fmt.Errorf("raftlog apply %v: %w", cmd, err), err.Error())
	}
	var resp any
	err = l.do(ctx, func() error {
		f := l.raft.Apply(raw, enqueueTimeout)
		if err := f.Error(); err != nil {
			return err
		}
		resp = f.Response()
		return nil
	})
	if err != nil {
		return catalog.Result{}, api.Hide(fmt.Errorf("raftlog apply %v: %w", cmd, err), err.Error())
	}
	switch a := resp.(type) {
	case catalog.Result:
		return a, nil
	case error:
		return catalog.Result{}, a
	}
	return catalog.Result{}, fmt.Errorf("raftlog apply %v: result of type %T", cmd, resp)
}

// Read calls fn with a state that has everything committed before the call. It works only on the leader,
// and costs a round of heartbeats. fn must not block, since entries wait for it. The values that it reads stay valid.
func (l *Log) Read(ctx context.Context, fn func(*catalog.Catalog)) error {
	err := l.do(ctx, func() error {
		term := l.raft.CurrentTerm()
		if err := l.catchUp(term); err != nil {
			return err
		}
		if err := l.raft.VerifyLeader().Error(); err != nil {
			return err
		}
		if l.raft.CurrentTerm() != term { // leadership was lost and regained: entries between may not be applied yet
			return raft.ErrLeadershipLost
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("raftlog read: %w", err)
	}
	return l.fsm.read(fn)
}

// catchUp waits until everything that was committed in earlier terms is applied here. Once for each term is enough:
// this leader replies to its own commands only after it has applied them.
func (l *Log) catchUp(term uint64) error {
	if l.ready.Load() == term {
		return nil
	}
	if err := l.raft.Barrier(enqueueTimeout).Error(); err != nil {
		return err
	}
	if l.raft.CurrentTerm() != term {
		return raft.ErrLeadershipLost
	}
	l.ready.Store(term)
	return nil
}

// ReadStale calls fn with this replica's state, which may be old. fn must not block.
// It fails only if this replica has stopped at an entry that it cannot read.
func (l *Log) ReadStale(fn func(*catalog.Catalog)) error { return l.fsm.read(fn) }

// Leader returns who leads, as far as this replica knows, and whether it is this one. id is empty if nobody leads.
func (l *Log) Leader() (id string, mine bool) {
	if l.writes.steppedAside() {
		return "", false
	}
	_, leader := l.raft.LeaderWithID()
	return string(leader), l.raft.State() == raft.Leader && string(leader) == l.cfg.ID
}

// Applied gets a signal after the catalog has changed. One signal can stand for several changes.
// It is for one reader.
func (l *Log) Applied() <-chan struct{} { return l.fsm.applied }

// TransferLeadership makes the most up-to-date follower the leader. This takes milliseconds, while an election takes
// much longer. Call it on a leader before Close.
func (l *Log) TransferLeadership(ctx context.Context) error {
	if err := l.do(ctx, func() error { return l.raft.LeadershipTransfer().Error() }); err != nil {
		return fmt.Errorf("raftlog transfer leadership: %w", err)
	}
	return nil
}

// do runs f, which waits for raft, and returns when f returns or ctx is done. Raft's waits have no context, but they
// return when leadership is lost or raft stops. Close waits for those that are still running.
func (l *Log) do(ctx context.Context, f func() error) error {
	select {
	case l.slots <- struct{}{}:
	default:
		return fmt.Errorf("%w: %d requests in progress", api.ErrOverloaded, MaxInFlight)
	}
	l.mu.Lock()
	if l.closing {
		l.mu.Unlock()
		<-l.slots
		return l.errorOf(raft.ErrRaftShutdown)
	}
	result := make(chan error, 1)
	l.waits.Go(func() {
		defer func() { <-l.slots }()
		result <- f()
	})
	l.mu.Unlock()
	select {
	case err := <-result:
		return l.errorOf(err)
	case <-ctx.Done():
		return api.ContextErr(ctx)
	}
}

func (l *Log) errorOf(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		leader, _ := l.Leader()
		return &NotLeaderError{Leader: leader}
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", api.ErrOverloaded, api.Hide(err, "the coordinator is busy; try again later"))
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrLeadershipTransferInProgress),
		errors.Is(err, raft.ErrRaftShutdown), errors.Is(err, raft.ErrAbortedByRestore):
		return fmt.Errorf("%w: %w", api.ErrUnavailable, api.Hide(err, "the leader is changing; try again later"))
	}
	return err
}

// watch tells the owner who leads. At each signal it looks at the current state. So a dropped signal loses nothing: it
// is only dropped if others are still in the channel.
func (l *Log) watch() {
	var leader string
	var mine bool
	retry := time.NewTimer(0)
	defer retry.Stop()
	for {
		nowLeader, nowMine := l.Leader()
		if nowMine && !mine {
			if err := l.catchUp(l.raft.CurrentTerm()); err != nil {
				l.log.Debug("leadership not reported yet: earlier entries are not applied", "err", err)
				nowLeader, nowMine = "", false
				retry.Reset(l.cfg.heartbeat() / 2)
			}
		}
		if nowLeader != leader || nowMine != mine {
			leader, mine = nowLeader, nowMine
			l.log.Info("coordinator leadership", "leader", leader, "mine", mine)
			if l.changed != nil {
				l.changed(leader, mine)
			}
		}
		select {
		case <-l.observed:
		case <-retry.C:
		case <-l.stop:
			return
		}
	}
}

// ExpectStop announces that Close follows. From now on, failed connections to peers are not logged as warnings.
func (l *Log) ExpectStop() { l.stopping.Store(true) }

// Close stops the replica and releases its directory. It does not transfer leadership. If ctx is done first, Close
// returns an error, and the replica continues to stop.
func (l *Log) Close(ctx context.Context) error {
	l.once.Do(func() {
		l.ExpectStop()
		l.mu.Lock()
		l.closing = true
		l.mu.Unlock()
		go func() {
			defer close(l.done)
			l.closeErr = l.shutdown()
		}()
	})
	select {
	case <-l.done:
		return l.closeErr
	case <-ctx.Done():
		return fmt.Errorf("raftlog close: %w: %w", api.ErrDeadline, ctx.Err())
	}
}

// shutdown waits for requests in progress before it stops raft. While raft runs, each of them completes, at the latest
// when a leader without a majority steps down after Lease. But if raft stops between the commit and the application of
// an entry, that request never completes.
func (l *Log) shutdown() error {
	close(l.stop)
	l.waits.Wait()
	l.raft.DeregisterObserver(l.observer)
	// Shutdown also closes the transport.
	if err := errors.Join(l.raft.Shutdown().Error(), l.store.Close()); err != nil {
		return fmt.Errorf("raftlog close: %w", err)
	}
	return nil
}
