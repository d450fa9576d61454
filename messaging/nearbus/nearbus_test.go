package nearbus_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
	"github.com/rubato-faas/rubato/messaging/messagingtest"
	"github.com/rubato-faas/rubato/messaging/nearbus"
)

func hub(t *testing.T) *membus.Hub {
	t.Helper()
	h, err := membus.NewHub(membus.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestBus(t *testing.T) {
	messagingtest.Run(t, func(t *testing.T) messagingtest.Connect {
		far, near := hub(t), new(nearbus.Hub)
		return func() messaging.Bus { return nearbus.New(far.Connect(), near) }
	})
}

// Calls for daemons of the process do not leave it. Those for others do.
func TestCallsStayInTheProcess(t *testing.T) {
	far, near := hub(t), new(nearbus.Hub)
	outside, here := far.Connect(), nearbus.New(far.Connect(), near)
	sender := nearbus.New(far.Connect(), near)
	got := make(chan string, 8)
	listen := func(b messaging.Bus, who, pattern string) messaging.Subscription {
		s, err := b.Subscribe(pattern, "", func(m *messaging.Msg) {
			got <- fmt.Sprint(who, " ", m.Subject, " ", string(m.Data), m.Value)
		})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	listen(outside, "outside", "z.n.*.*")
	node := listen(here, "here", "z.n.a.*")
	send := func(subject string, want ...string) {
		t.Helper()
		if !sender.PublishLocal(subject, "value") {
			if err := sender.Publish(subject, []byte("x")); err != nil {
				t.Fatal(err)
			}
		}
		var all []string
		for range want {
			all = append(all, <-got)
		}
		if slices.Sort(all); !slices.Equal(all, want) {
			t.Errorf("%s went to %q, want %q", subject, all, want)
		}
	}
	send("z.n.a.run", "here z.n.a.run value")
	send("z.n.b.run", "outside z.n.b.run x<nil>")
	send("z.n.a.logs", "here z.n.a.logs x<nil>", "outside z.n.a.logs x<nil>")
	if err := node.Stop(); err != nil {
		t.Fatal(err)
	}
	send("z.n.a.run", "outside z.n.a.run x<nil>")
	for _, b := range []messaging.Bus{outside, here, sender} {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	}
	if len(got) > 0 {
		t.Errorf("more came: %s", <-got)
	}
}
