package session

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/delivery"
)

// deadConnection loses all requests until it is replaced.
type deadConnection struct {
	messaging.Bus
	replacedAt time.Time
}

func (d deadConnection) Flush(ctx context.Context) error {
	select {
	case <-time.After(time.Until(d.replacedAt)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (d deadConnection) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	if time.Now().Before(d.replacedAt) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return d.Bus.Request(ctx, subject, data)
}

// A call arrives after a partition of 10 s. It runs if the connection is back in time, and is otherwise safe to retry.
func TestCallsWaitForAStalledConnection(t *testing.T) {
	for stall, want := range map[time.Duration]api.Code{13 * time.Second: api.CodeOK, time.Minute: api.CodeUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			m, bus := newManagerOn(t, func(bus messaging.Bus) messaging.Bus {
				return deadConnection{bus, time.Now().Add(stall)}
			})
			m.env.Tasks.Go(func() { m.WatchBus(func() bool { return true }) })
			m.env.Leader.Update(func(v *delivery.LeaderView) *delivery.LeaderView {
				v, _ = v.Saw(time.Now(), "a", api.Epoch{Generation: 1, Revision: 2}, false)
				return v
			})
			_, err := bus.Subscribe(m.toLeader.invoke, "", func(msg *messaging.Msg) {
				m.env.Conn.Send(msg.Reply, &wire.Response{ID: "i1"})
			})
			if err != nil {
				t.Fatal(err)
			}
			<-time.After(10 * time.Second)
			a := m.deliverer.deliver(t.Context(), m.toLeader, invocation(), false)
			if a.Code != want || a.Rejected != (want != api.CodeOK) {
				t.Errorf("a stall of %v: %+v", stall, a)
			}
		})
	}
}
