package session

import (
	"context"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/tasks"
	"github.com/rubato-faas/rubato/messaging"
)

const (
	// pullTimeout limits a request for a chunk. A node replies within 2 s, and serves four such requests concurrently.
	pullTimeout = 10 * time.Second
	// maxRelays limits the requests that a scheduler relays concurrently for other zones.
	maxRelays = 1024
)

// Pull asks a node for the next chunk of a streamed response with the timing t. Nodes of other zones are reachable only
// through their schedulers.
func (m *Manager) Pull(ctx context.Context, t *wire.Timing, p *wire.Pull) (*wire.Chunk, error) {
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	subject := wire.SubjectNode(t.Zone, t.Node, "pull")
	if t.Zone != m.env.Zone {
		subject = wire.SubjectForwardPull(t.Zone)
	}
	p.Node = t.Node
	chunk := new(wire.Chunk)
	if err := m.env.Conn.Request(ctx, subject, p, chunk); err != nil {
		return nil, fmt.Errorf("node %s: %w", t.Node, err)
	}
	return chunk, nil
}

// relayPull relays another zone's request to its node. Above maxRelays it drops the request: the gateway times out, and
// closes the connection.
func (m *Manager) relayPull(msg *messaging.Msg) {
	p, ok := messaging.Decode[wire.Pull](m.env.Conn, msg)
	if !ok || !tasks.Notify(m.relays) {
		return
	}
	m.env.Tasks.Go(func() {
		defer func() { <-m.relays }()
		chunk, err := m.Pull(m.env.Tasks.Ctx, &wire.Timing{Zone: m.env.Zone, Node: p.Node}, p)
		if err != nil {
			chunk = &wire.Chunk{End: true, Err: err.Error()}
		}
		m.env.Conn.Send(msg.Reply, chunk)
	})
}
