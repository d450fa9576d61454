package globald

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/messaging"
)

// Replica is a coordinator in Status. Without a Checkup it did not answer: it is down, or of an older release.
type Replica struct {
	Name string `json:"name"`
	// Checkup compares clocks with that of the leader.
	Checkup *wire.Checkup `json:"checkup,omitempty"`
}

// askWithin limits the wait for the other replicas.
const askWithin = time.Second

// replicas asks the other replicas for their checkups, all at once. The question is an announcement, the only message
// that a coordinator may send to others.
func (d *Daemon) replicas(a wire.Announce) []Replica {
	ctx, cancel := context.WithTimeout(d.ctx, askWithin)
	defer cancel()
	names := slices.Sorted(maps.Keys(d.cfg.Raft.Peers))
	out := make([]Replica, len(names))
	var asking sync.WaitGroup
	for i, name := range names {
		out[i].Name = name
		if name == d.cfg.Raft.ID {
			out[i].Checkup = d.checkup().Received(time.Now())
			continue
		}
		asking.Go(func() { out[i].Checkup = d.ask(ctx, name, a) })
	}
	asking.Wait()
	return out
}

func (d *Daemon) ask(ctx context.Context, name string, a wire.Announce) *wire.Checkup {
	a.Ask = name
	var c wire.Checkup
	if err := d.request(ctx, &a, &c); err != nil {
		d.deps.Log.Debug("no checkup of a replica", "replica", name, "err", err)
		return nil
	}
	return c.Received(time.Now())
}

// request sends an announcement that asks another replica, and reads its answer into reply.
func (d *Daemon) request(ctx context.Context, a *wire.Announce, reply any) error {
	b, err := wire.Encode(a)
	if err == nil {
		b, err = d.deps.Bus.Request(ctx, wire.SubjectAnnounce, b)
	}
	if err != nil {
		return err
	}
	return wire.Decode(b, reply)
}

// onAnnounce answers the leader's question for this replica's checkup or profile.
func (d *Daemon) onAnnounce(m *messaging.Msg) {
	if m.Reply == "" {
		return
	}
	switch a, ok := decode[wire.Announce](d, m); {
	case !ok || a.Ask != d.cfg.Raft.ID:
	case a.Profile != nil:
		d.call(func() { d.task(func() { d.sendProfile(m.Reply, a.Profile) }) }) // no task begins after the loop's end
	default:
		d.send(m.Reply, d.checkup())
	}
}

func (d *Daemon) checkup() *wire.Checkup {
	c := wire.Checkup{UnixMs: time.Now().UnixMilli()}
	if d.deps.Checkup != nil {
		c = *d.deps.Checkup()
	}
	c.Remarks = append(d.aboutCode(), c.Remarks...)
	c.LogVersion = catalog.LogVersion
	return &c
}

// Limits of the question whether all replicas read a version of the log. A question can be lost while a replica starts,
// so it is repeated.
const (
	readersWithin = 3 * time.Second
	readersEvery  = 500 * time.Millisecond
)

// checkReaders returns an error that names the replicas which do not say that they read a version of the log.
// Replicas of the first release do not answer at all.
func (d *Daemon) checkReaders(ctx context.Context, version int, replicas []string) error {
	ctx, cancel := context.WithTimeout(ctx, readersWithin)
	defer cancel()
	got := make(chan wire.Announce, 1)
	d.call(func() {
		if a, err := d.announcement(); err == nil {
			got <- a
		}
	})
	var a wire.Announce
	select {
	case a = <-got:
	case <-ctx.Done():
		return fmt.Errorf("%w: the coordinator is busy: %w", api.ErrUnavailable, ctx.Err())
	case <-d.ctx.Done():
		return fmt.Errorf("%w: the coordinator has stopped", api.ErrUnavailable)
	}
	old, silent := make([]string, len(replicas)), make([]string, len(replicas))
	var asking sync.WaitGroup
	for i, name := range replicas {
		if name == d.cfg.Raft.ID {
			continue
		}
		asking.Go(func() {
			var c *wire.Checkup
			for c == nil && ctx.Err() == nil {
				once, cancel := context.WithTimeout(ctx, readersEvery)
				c = d.ask(once, name, a)
				cancel()
			}
			if c == nil {
				silent[i] = name
			} else if c.LogVersion < version {
				old[i] = name
			}
		})
	}
	asking.Wait()
	none := func(s string) bool { return s == "" }
	old, silent = slices.DeleteFunc(old, none), slices.DeleteFunc(silent, none)
	if len(old)+len(silent) == 0 {
		return nil
	}
	why := fmt.Sprintf("this needs version %d of the coordinators' log, which not all of them are known to read. ",
		version)
	if len(old) > 0 {
		why += "Upgrade: " + strings.Join(old, ", ") + ". "
	}
	if len(silent) > 0 {
		why += "These do not answer, so start them, or upgrade them: " + strings.Join(silent, ", ") + ". "
	}
	return oldReplicasError{fmt.Errorf("%w: %sThen try again", api.ErrInvalid, why)}
}
