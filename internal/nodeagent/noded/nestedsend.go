package noded

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/messaging"
)

const (
	// leaderRetryInterval is the pause between attempts while the zone has no leader.
	leaderRetryInterval = 100 * time.Millisecond
	// askAgainInterval is the time without a probe after which a request or its response may be lost.
	askAgainInterval = 3 * wire.NestedProbeInterval
)

// nested passes the requests of functions that call other functions to the zone's leader. It is safe for concurrent
// use.
type nested struct {
	cfg     *Config
	conn    *messaging.Conn
	results objectstore.Store
	loop    *loop
	epoch   atomic.Pointer[api.Epoch] // the node's
	waiting sync.Map                  // ID -> *waitingRequest
}

// waitingRequest is a request without a response so far.
type waitingRequest struct {
	giveUp *time.Timer
	probed atomic.Bool // within the current askAgainInterval
}

// onProbe gives a request more time, or tells the scheduler that nobody waits for it.
func (n *nested) onProbe(p *wire.NestedProbe, replyTo string) {
	reply := &wire.Reply{Code: api.CodeNotFound}
	if found, ok := n.waiting.Load(p.ID); ok {
		w := found.(*waitingRequest)
		w.giveUp.Reset(wire.NestedTimeout)
		w.probed.Store(true)
		reply.Code = api.CodeOK
	}
	n.conn.Send(replyTo, reply)
}

// send returns the leader's response. It retries only while it is certain that no leader has received the request.
func (n *nested) send(ctx context.Context, m *wire.NestedRequest) (*wire.NestedResponse, error) {
	// Without a deadline, the bus would apply its request_timeout. A call may wait as long as it may run.
	ctx, cancel := context.WithTimeout(ctx, 2*api.MaxTimeout)
	defer cancel()
	w := &waitingRequest{giveUp: time.AfterFunc(wire.NestedTimeout, cancel)}
	defer w.giveUp.Stop()
	n.waiting.Store(m.ID, w)
	defer n.waiting.Delete(m.ID)
	for range tasks.Poll(ctx, leaderRetryInterval) {
		a, err := n.attempt(ctx, m, w)
		switch {
		case errors.Is(err, messaging.ErrNoResponders):
			continue
		case err == nil && a.Code != api.CodeOK:
			return nil, errors.New(a.Message)
		case err == nil && (a.Status < 200 || a.Status > 999):
			return nil, fmt.Errorf("the zone's leader has sent the status %d", a.Status)
		case err == nil:
			return a, nil
		}
		break
	}
	return nil, fmt.Errorf("no response from the leader of zone %s: the call may or may not have run", n.cfg.Zone)
}

// attempt sends a request, and waits for its response. A reconnect can lose either. So it asks again while no probe
// shows that the leader serves the request, and takes whichever response arrives first.
func (n *nested) attempt(ctx context.Context, m *wire.NestedRequest, w *waitingRequest) (*wire.NestedResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	var recovered atomic.Pointer[wire.NestedResponse]
	epoch := n.epoch.Load()
	askAgain := func() {
		a, err := n.request(ctx, &wire.Query{Kind: wire.KindNestedAgain, Arg: epoch.String(), Nested: m})
		if err == nil && a.Code == api.CodeOK {
			recovered.Store(a)
			cancel()
		}
	}
	asking.Go(func() {
		for tasks.Sleep(ctx, askAgainInterval) {
			probed := w.probed.Swap(false)
			if !probed {
				asking.Go(askAgain)
			}
		}
	})
	a, err := n.request(ctx, &wire.Query{Kind: wire.KindNested, Nested: m})
	cancel()
	asking.Wait()
	if late := recovered.Load(); late != nil {
		return late, nil
	}
	return a, err
}

func (n *nested) request(ctx context.Context, q *wire.Query) (*wire.NestedResponse, error) {
	a := new(wire.NestedResponse)
	return a, n.conn.Request(ctx, wire.SubjectLeader(n.cfg.Zone, "query"), q, a)
}
