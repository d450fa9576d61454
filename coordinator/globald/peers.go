package globald

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/profile"
)

// Replica is a coordinator in Status. Without a HealthCheck it did not reply.
type Replica struct {
	Name string `json:"name"`
	// HealthCheck compares clocks with that of the leader.
	HealthCheck *wire.HealthCheck `json:"checkup,omitempty"`
}

// peers requests health checks and profiles from the other replicas, and replies to their requests. A request is an
// announcement, the only message that a coordinator may send to others.
type peers struct {
	self        *replica
	names       []string // of all replicas, sorted
	announcer   *announcer
	healthCheck func() *wire.HealthCheck // of this replica
	diskFails   func() bool              // probes this replica's disk
}

// healthCheckTimeout limits the wait for the other replicas.
const healthCheckTimeout = time.Second

// healthChecks asks all replicas for their health checks, in parallel.
func (p *peers) healthChecks(a wire.Announce) []Replica {
	ctx, cancel := context.WithTimeout(p.self.ctx, healthCheckTimeout)
	defer cancel()
	out := make([]Replica, len(p.names))
	var asking sync.WaitGroup
	for i, name := range p.names {
		out[i].Name = name
		if name == p.self.id {
			out[i].HealthCheck = p.healthCheck().Received(time.Now())
			continue
		}
		asking.Go(func() { out[i].HealthCheck = p.ask(ctx, name, a) })
	}
	asking.Wait()
	return out
}

// ask returns the health check of another replica, or nil.
func (p *peers) ask(ctx context.Context, name string, a wire.Announce) *wire.HealthCheck {
	a.Ask = name
	var c wire.HealthCheck
	if err := p.self.conn.Request(ctx, wire.SubjectAnnounce, &a, &c); err != nil {
		p.self.log.Debug("no health check from a replica", "replica", name, "err", err)
		return nil
	}
	return c.Received(time.Now())
}

// onRequest replies to the leader's request for this replica's health check or profile.
func (p *peers) onRequest(a *wire.Announce, replyTo string) {
	switch {
	case a.Ask != p.self.id:
	case a.Profile != nil:
		p.self.post(func() { p.ownProfile(a.Profile, replyTo) }) // no task begins after the loop has exited
	case a.ProbeDisk:
		p.self.conn.Send(replyTo, &wire.HealthCheck{DiskFailed: p.diskFails()})
	default:
		p.self.conn.Send(replyTo, p.healthCheck())
	}
}

// profile replies to an operator's request for a profile. Only the leader receives it, and passes it on to another
// replica. Call it on the loop.
func (p *peers) profile(pull *wire.ProfilePull, replyTo string) {
	if pull.Replica == p.self.id {
		p.ownProfile(pull, replyTo)
		return
	}
	a, err := p.announcer.next()
	if !slices.Contains(p.names, pull.Replica) {
		err = fmt.Errorf("%w: no coordinator %.80q: there are %s",
			api.ErrNotFound, pull.Replica, strings.Join(p.names, ", "))
	}
	a.Ask, a.Profile = pull.Replica, pull
	p.self.spawn(requestTimeout+profile.MaxSeconds*time.Second, func(ctx context.Context) {
		r := &wire.QueryReply{}
		if err == nil {
			err = p.self.conn.Request(ctx, wire.SubjectAnnounce, &a, r)
		}
		if err != nil {
			r = wire.NewQueryReply(&wire.Query{}, nil, err)
		}
		p.self.conn.Send(replyTo, r)
	})
}

func (p *peers) ownProfile(pull *wire.ProfilePull, replyTo string) {
	p.self.tasks.Go(func() {
		b, err := profile.Take(p.self.ctx, pull.Kind, pull.Seconds)
		p.self.conn.Send(replyTo, wire.NewQueryReply(&wire.Query{}, b, err))
	})
}
