package session

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/callers"
	"github.com/rubato-faas/rubato/zonesched/delivery"
)

// Forwarder sends calls to other zones, and copies data from other sites. Call its exported methods on the loop. Their
// results reach the core as events.
type Forwarder struct {
	env       *env
	deliverer *deliverer
	leaders   sync.Map // zone -> *Leader, known by its grants
	probers   sync.Map // zone -> *prober, for siblings
	copying   singleflight.Group
	// inFlight has the calls that another zone works on. Owned by the loop.
	inFlight map[string]context.CancelCauseFunc
}

func newForwarder(e *env, c *deliverer) *Forwarder {
	return &Forwarder{env: e, deliverer: c, inFlight: map[string]context.CancelCauseFunc{}}
}

// Forward carries out ActForward for the leader with this epoch.
func (f *Forwarder) Forward(a *zonesched.Action, epoch api.Epoch) {
	to := f.env.otherZone(a.To, f.leader(a.To))
	if p, ok := f.probers.Load(a.To); ok {
		to.prober = p.(*prober)
	}
	to.template = wire.Invoke{GrantID: a.GrantID, GrantEpoch: a.Epoch, Sender: epoch}
	ctx, cancel := context.WithCancelCause(f.env.Tasks.Ctx)
	id, call, resumed := a.ID, a.Call, a.Resumed
	if call.Async && call.IdemKey == "" {
		call = callers.KeyedByID(call)
	}
	f.inFlight[id] = cancel
	f.env.Tasks.Go(func() {
		defer cancel(nil)
		began := time.Now()
		response := f.deliverer.deliver(ctx, to, call, resumed)
		if response != nil {
			response = f.copyResult(ctx, response, call, began)
		}
		f.env.Loop.Do(func() {
			delete(f.inFlight, id)
			if response != nil {
				f.env.Loop.Step(&zonesched.Event{Kind: zonesched.EvForwardDone, ID: id, Response: response})
			}
		})
	})
}

// errCanceled is the cause with which Cancel cancels a delivery.
var errCanceled = errors.New("the call was canceled")

// Cancel cancels a forwarded call.
func (f *Forwarder) Cancel(id string) {
	if cancel := f.inFlight[id]; cancel != nil {
		cancel(errCanceled)
	}
}

// errLeft is the cause with which Leave cancels a delivery.
var errLeft = errors.New("the caller went away")

// Leave is Cancel for a call whose caller has disconnected. The other zone may let it finish.
func (f *Forwarder) Leave(id string) {
	if cancel := f.inFlight[id]; cancel != nil {
		cancel(errLeft)
	}
}

// ReportLeft tells a zone that the caller of a forwarded call has left, and keeps waiting for the response.
func (f *Forwarder) ReportLeft(zone, id string) {
	f.env.Send(wire.SubjectForwardCancel(zone), &wire.Cancel{ID: id, Left: true})
}

// Abandon stops waiting for all forwarded calls. They continue, and the next leader resumes them.
func (f *Forwarder) Abandon() {
	for _, cancel := range f.inFlight {
		cancel(errMoved)
	}
}

// AskHeldAt asks another zone which calls of this zone it has, but not before a time.
func (f *Forwarder) AskHeldAt(at time.Time, zone string, epoch api.Epoch) {
	f.env.Tasks.Go(func() {
		if !tasks.Sleep(f.env.Tasks.Ctx, time.Until(at)) {
			return
		}
		held, err := f.env.Admin.HeldCalls(f.env.Tasks.Ctx, zone, epoch)
		f.post(zonesched.Event{Kind: zonesched.EvHeld, ID: zone, Held: held, Err: err})
	})
}

func (f *Forwarder) onGrant(g *wire.Grant) {
	if len(g.HomeKinds) > 0 {
		f.probers.LoadOrStore(g.From, &prober{env: f.env, zone: g.From})
	}
	f.leader(g.From).Update(func(v *delivery.LeaderView) *delivery.LeaderView { return v.Granted(g.Epoch) })
	f.post(zonesched.Event{Kind: zonesched.EvGrant, Grant: g})
}

func (f *Forwarder) onReceipt(r *wire.Receipt) {
	f.post(zonesched.Event{Kind: zonesched.EvReceipt, Receipt: r})
}

func (f *Forwarder) onStreamed(u *wire.StreamUse) {
	f.post(zonesched.Event{Kind: zonesched.EvStreamed, Stream: u})
}

// sendReceipt tells another zone that its call or ping has arrived. It does not wait for the loop, whose queue is no
// part of the link.
func (e *env) sendReceipt(p *wire.Ping) {
	if api.CheckName("zone", p.From) != nil {
		return
	}
	r := &wire.Receipt{From: e.Zone, ID: p.ID, ClockUs: time.Now().UnixMicro()}
	if p.Padded {
		padding := make([]byte, wire.PaddingBytes)
		_, _ = rand.Read(padding) // it never fails
		r.Padding = string(padding)
	}
	e.Conn.Send(wire.SubjectReceipts(p.From), r)
}

func (f *Forwarder) leader(zone string) *Leader {
	l, ok := f.leaders.Load(zone)
	if !ok {
		l, _ = f.leaders.LoadOrStore(zone, NewLeader())
	}
	return l.(*Leader)
}

func (f *Forwarder) post(ev zonesched.Event) { f.env.Loop.Do(func() { f.env.Loop.Step(&ev) }) }
