package messaging_test

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
)

func connect(t *testing.T) (*messaging.Conn, messaging.Bus, *bytes.Buffer) {
	hub, err := membus.NewHub(membus.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	bus, log := hub.Connect(), new(bytes.Buffer)
	t.Cleanup(func() { _ = bus.Close() })
	return messaging.NewConn(t.Context(), bus, slog.New(slog.NewTextHandler(log, nil))), bus, log
}

func TestInvalidMessagesAreLoggedAndDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, bus, log := connect(t)
		var got []string
		if _, err := c.Subscribe(messaging.On(c, "cancel", func(m *wire.Cancel) { got = append(got, m.ID) })); err != nil {
			t.Fatal(err)
		}
		if err := bus.Publish("cancel", []byte("junk")); err != nil {
			t.Fatal(err)
		}
		c.Send("cancel", &wire.Cancel{ID: "a"})
		synctest.Wait()
		if len(got) != 1 || got[0] != "a" || !strings.Contains(log.String(), "invalid message ignored") {
			t.Errorf("received %q, log %q", got, log)
		}
	})
}

func TestRequestsGetRepliesUntilUnsubscribe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := connect(t)
		served := 0
		unsubscribe, err := c.Subscribe(messaging.OnRequest(c, "query", func(q *wire.Query, replyTo string) {
			served++
			c.Send(replyTo, &wire.Reply{Message: q.Arg})
		}))
		if err != nil {
			t.Fatal(err)
		}
		c.Send("query", &wire.Query{Arg: "wants no reply"})
		var r wire.Reply
		if err := c.Request(t.Context(), "query", &wire.Query{Arg: "x"},
			&r); err != nil || r.Message != "x" || served != 1 {
			t.Errorf("reply %+v, %v; served %d, want 1", r, err, served)
		}
		unsubscribe()
		if err := c.Request(t.Context(), "query", &wire.Query{}, &r); !errors.Is(err, messaging.ErrNoResponders) {
			t.Errorf("after unsubscribe: %v", err)
		}
	})
}

func TestSubscribeIsAllOrNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := connect(t)
		ignore := func(*wire.Query) {}
		if _, err := c.Subscribe(messaging.On(c, "good", ignore), messaging.On(c, "", ignore)); err == nil {
			t.Fatal("an empty pattern was accepted")
		}
		if err := c.Request(t.Context(), "good", &wire.Query{}, &wire.Reply{}); !errors.Is(err, messaging.ErrNoResponders) {
			t.Errorf("the first route is still subscribed: %v", err)
		}
	})
}
