package session

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
)

const (
	// pullTimeout is how long a node may be silent, beyond the wait that a request allows it. It is long enough for a
	// window of chunks on a slow link.
	pullTimeout = 10 * time.Second
	// probeInterval is when a reply is overdue, and how often the node is asked about it from then on.
	probeInterval = time.Second
	// unreachableTimeout is how long a node may have no subscription, as when it reconnects to another NATS server.
	unreachableTimeout = 2 * time.Second
	// maxRelays limits the requests that a scheduler relays concurrently for other zones. Each idle connection has one.
	maxRelays = 32 << 10
)

// Pull sends a request about the stream of a to its node, and returns the reply. Nodes of other zones are reachable
// only through their schedulers.
func (m *Manager) Pull(ctx context.Context, a *wire.Response, p *wire.Pull) (chunk *wire.Chunk, err error) {
	t := &a.Timing
	subject := wire.SubjectNode(t.Zone, t.Node, "pull")
	switch {
	case t.Zone != m.env.Zone && a.Exchange:
		subject = wire.SubjectForwardExchange(t.Zone)
	case t.Zone != m.env.Zone:
		subject = wire.SubjectForwardPull(t.Zone)
	}
	began := time.Now()
	p.Node, p.Proof = t.Node, a.StreamProof
	if a.Exchange && !p.Stop {
		chunk, err = m.pullReliably(ctx, subject, p)
	} else {
		chunk, err = m.request(ctx, subject, p, p.Wait()+pullTimeout)
	}
	if err != nil && ctx.Err() == nil {
		return nil, fmt.Errorf("%w: node %s has failed or cannot be reached: %v", api.ErrUnavailable, t.Node, err)
	}
	if err == nil && t.Zone != m.env.Zone {
		m.reportChunk(a, p, len(p.Data)+len(chunk.Data), time.Since(began))
	}
	return chunk, err
}

// reportChunk tells the leader of a chunk that has crossed the link to another zone, if it measures the link or counts
// against the budget.
func (m *Manager) reportChunk(a *wire.Response, p *wire.Pull, bytes int, took time.Duration) {
	if bytes >= api.InlineBytes/4 || a.Metered && bytes > 0 {
		m.env.Conn.Send(wire.SubjectLeader(m.env.Zone, "streamed"), &wire.StreamUse{
			Zone: a.Timing.Zone, Push: p.Push, Bytes: int64(bytes), TookMs: took.Seconds() * 1000, Metered: a.Metered,
		})
	}
}

func (m *Manager) request(ctx context.Context, subject string, p *wire.Pull, timeout time.Duration) (*wire.Chunk,
	error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	chunk := new(wire.Chunk)
	if err := m.env.Conn.Request(ctx, subject, p, chunk); err != nil {
		return nil, err
	}
	if chunk.Unreachable {
		return nil, messaging.ErrNoResponders
	}
	return chunk, nil
}

// pullReliably survives lost messages, a failed relay and a reconnect. While a reply is overdue it sends probes, and it
// repeats the request if the node does not hold it. It fails when the node has been unreachable or silent for too long.
func (m *Manager) pullReliably(ctx context.Context, subject string, p *wire.Pull) (*wire.Chunk, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		chunk *wire.Chunk
		err   error
		probe bool
		round int
	}
	results, round := make(chan result), 0 // round counts how often the request was sent
	send := func(p *wire.Pull, timeout time.Duration) {
		r := result{probe: p.Probe, round: round}
		go func() {
			r.chunk, r.err = m.request(ctx, subject, p, timeout)
			tasks.Send(ctx, results, r)
		}()
	}
	send(p, api.MaxTimeout) // a server may take that long to read a chunk
	overdue := probeInterval
	if !p.Push {
		overdue += p.Wait()
	}
	timer := time.NewTimer(overdue)
	defer timer.Stop()
	giveUp, why := time.Now().Add(overdue+pullTimeout), errors.New("it does not reply")
	for {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-timer.C:
			if time.Now().After(giveUp) {
				return nil, why
			}
			send(&wire.Pull{Node: p.Node, ID: p.ID, N: p.N, Push: p.Push, Probe: true, Proof: p.Proof}, pullTimeout)
			timer.Reset(probeInterval)
		case r := <-results:
			switch {
			case errors.Is(r.err, messaging.ErrNoResponders):
				if limit := time.Now().Add(unreachableTimeout); limit.Before(giveUp) {
					giveUp, why = limit, r.err
				}
				timer.Reset(probeInterval / 4)
			case r.err != nil: // a later probe finds out
			case !r.probe:
				return r.chunk, nil
			case r.chunk.End: // the stream is closed, and its last chunk may be on its way through another relay
				if limit := time.Now().Add(probeInterval); limit.Before(giveUp) {
					giveUp, why = limit, errors.New(r.chunk.Err)
				}
			default:
				giveUp = time.Now().Add(pullTimeout)
				if !r.chunk.Pending && r.round == round {
					round++
					send(p, api.MaxTimeout)
				}
			}
		}
	}
}

// relayPull relays another zone's request to its node. Above maxRelays it drops the request.
func (m *Manager) relayPull(p *wire.Pull, replyTo string) {
	if api.CheckName("node", p.Node) != nil || !tasks.Notify(m.relays) {
		return
	}
	m.env.Tasks.Go(func() {
		defer func() { <-m.relays }()
		chunk, err := m.request(m.env.Tasks.Ctx, wire.SubjectNode(m.env.Zone, p.Node, "pull"), p, p.Wait()+pullTimeout)
		if errors.Is(err, messaging.ErrNoResponders) {
			chunk = &wire.Chunk{End: true, Err: "node " + p.Node + " cannot be reached", Unreachable: true}
		} else if err != nil {
			return // the gateway has its own timeout
		}
		m.env.Conn.Send(replyTo, chunk)
	})
}
