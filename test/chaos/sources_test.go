//go:build integration

package chaos

import (
	"errors"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/client"
)

// sourceFault is what `make chaos` does to a source under a steady stream.
type sourceFault struct {
	name   string // as in fault
	broker func(*testing.T) *messageBroker
	inject func(*stream)
	edge   int // as in options
}

// sourceFaults are in the order of the table.
var sourceFaults = []sourceFault{
	{name: "sources/leader/mqtt", broker: startMQTT, inject: failLeaders},
	{name: "sources/leader/nats", broker: startNATS, inject: failLeaders},
	{name: "sources/leader/kafka", broker: startKafka, inject: failLeaders},
	{name: "sources/broker/mqtt", broker: startKillableMQTT, inject: killBroker},
	{name: "sources/broker/nats", broker: startNATS, inject: func(s *stream) { killBroker(s); killNodes(s) }},
	{name: "sources/site", broker: startMQTT, inject: cutSite, edge: 1},
}

// run returns the rows of the table.
func (f *sourceFault) run(t *testing.T) []phase {
	b := f.broker(t)
	s := startStream(t, newCluster(t, options{edge: f.edge, brokers: b.settings()}), b)
	s.flows() // until the sandboxes are warm
	f.inject(s)
	if overlapping := s.end(); f.edge == 0 {
		reportSome(t, overlapping)
	} else { // a forwarded call can run beside its repetition when the link fails
		t.Logf("%d messages were in overlapping calls", len(overlapping))
	}
	return s.phases
}

func failLeaders(s *stream) {
	l, z := &load{c: s.c}, s.c.zones[0]
	s.inject("the leader is killed", 4, func() error { return killLeaders(l, z) })
	s.inject("the leader is paused for 5 s (SIGSTOP)", 1, func() error { return pauseLeader(l, z) })
	s.inject("the leader shuts down gracefully (SIGTERM)", 1, func() error { return restartLeader(l, z) })
}

func killBroker(s *stream) {
	s.inject("the broker is killed, and starts after 1 s", 3, func() error {
		s.broker.kill()
		pause(time.Second)
		return s.broker.start()
	})
	s.inject("the broker is killed after 3 s without any scheduler", 1, func() error {
		schedulers := s.c.zones[0].schedulers
		for _, p := range schedulers {
			p.kill()
		}
		pause(3 * time.Second) // only the broker has these messages, and Mosquitto has saved some
		s.broker.kill()
		return errors.Join(s.broker.start(), all(schedulers, (*process).start), all(schedulers, (*process).up))
	})
}

func killNodes(s *stream) {
	nodes := s.c.zones[0].nodes
	s.inject("a node is killed", len(nodes), func() error {
		n := nodes[0]
		nodes = nodes[1:]
		n.kill()
		return errors.Join(n.start(), n.up())
	})
}

// cutSite heals the link only when the site has stored a dead letter without it.
func cutSite(s *stream) {
	s.inject("the site loses its link to the hub", 1, func() error {
		s.c.cutLinks(true)
		pause(8 * time.Second) // until both sides have noticed
		return nil
	})
	s.inject("a poison message at the offline site", 1, func() error {
		s.addPoison()
		s.flows()
		return ledgerPoller.Wait("the poison is a dead letter", s.checkLetters)
	})
	s.inject("the link returns", 1, func() error {
		s.c.cutLinks(false)
		return ledgerPoller.Wait("the site reaches the hub", func() error {
			return s.c.zones[0].at(0, 1).Look(s.t.Context(), "zones", &struct{}{})
		})
	})
	s.c.command(s.t, nil, "deploy", "central", s.c.function, "--memory", "64", "--isolation", "process",
		"--env", "LEDGER="+s.c.ledger(), "--only-zone", "main")
	servers := s.c.zones[1].schedulers
	s.inject("each hub server is killed, also the relaying one", len(servers), func() error {
		p := servers[0]
		servers = servers[1:]
		p.kill()
		err := ledgerPoller.Wait("the site forwards a call", func() error {
			call := client.Invocation{Function: "central", Payload: []byte(`{"key":"warm"}`)}
			_, err := s.c.zones[0].at(0, 1).Invoke(s.t.Context(), call)
			return err
		})
		return errors.Join(err, p.start(), p.up())
	})
}
