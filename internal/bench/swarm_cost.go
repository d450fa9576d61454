package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

// reading is the cluster's cumulative resource usage.
type reading struct {
	at              time.Time
	used            map[string]usage // by role
	messages, bytes float64          // that NATS has received
	revision        float64          // of the catalog: one for each entry of the log
}

// roles are the processes of a swarm, in the order of the report.
var roles = []string{"leader", "other_leaders", "standby", "coordinator", "servers", "light_nodes", "total"}

func (s *swarm) read(ctx context.Context) (r reading, err error) {
	pids := map[string][]int{
		"leader": {s.leaders[0].cmd.Process.Pid}, "standby": {s.standby.cmd.Process.Pid},
		"coordinator": {s.coordinator.cmd.Process.Pid}, "servers": {os.Getpid()}, "light_nodes": {s.nodes.cmd.Process.Pid},
	}
	for _, x := range s.leaders[1:] {
		pids["other_leaders"] = append(pids["other_leaders"], x.cmd.Process.Pid)
	}
	if r.revision, err = s.metric(ctx, "rubato_global_revision", s.coordinator); err != nil {
		return r, err
	}
	r.at, r.used = time.Now(), map[string]usage{}
	for role, all := range pids {
		for _, pid := range all {
			u, err := usageOf(pid)
			if last, killed := s.killed[pid]; killed {
				u = usage{seconds: last.seconds}
			} else if err != nil {
				return r, err
			}
			r.used["total"] = usage{r.used["total"].seconds + u.seconds, r.used["total"].mb + u.mb}
			n := float64(len(all))
			r.used[role] = usage{r.used[role].seconds + u.seconds/n, r.used[role].mb + u.mb/n}
		}
	}
	v, err := s.servers.NATS.Varz(nil)
	if err != nil {
		return r, err
	}
	r.messages, r.bytes = float64(v.InMsgs), float64(v.InBytes)
	return r, nil
}

// cost runs a phase of the benchmark, and reports what the cluster uses meanwhile.
func (s *swarm) cost(ctx context.Context, phase string, run func() error) (err error) {
	taps, stop, err := s.tap()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	before, err := s.read(ctx)
	if err != nil {
		return err
	}
	if err := run(); err != nil {
		return err
	}
	after, err := s.read(ctx)
	if err != nil {
		return err
	}
	add := func(name string, v float64, unit string) { s.report.Add(phase+"."+name, v, unit) }
	seconds := after.at.Sub(before.at).Seconds()
	for _, role := range roles {
		if u, ok := after.used[role]; ok {
			add(role+".cores", (u.seconds-before.used[role].seconds)/seconds, "")
			add(role+".memory_mb", u.mb, "MB")
		}
	}
	messages, bytes := after.messages-before.messages, after.bytes-before.bytes
	add("messages_per_s", messages/seconds, "1/s")
	if due := float64(s.o.Nodes) * seconds / s.o.Heartbeat.Seconds(); messages < .9*due {
		s.saturated = append(s.saturated,
			fmt.Sprintf("%s: the nodes sent only %.0f %% of their reports", phase, 100*messages/due))
	}
	add("kb_per_s", bytes/seconds/1e3, "KB/s")
	add("bytes_per_message", bytes/max(messages, 1), "B")
	for _, t := range taps {
		add(t.name+"_per_s", float64(t.messages.Load())/seconds, "1/s")
		add(t.name+"_kb_per_s", float64(t.bytes.Load())/seconds/1e3, "KB/s")
	}
	if len(taps) > 0 {
		add("log_entries_per_s", (after.revision-before.revision)/seconds, "1/s")
	}
	return nil
}

// tap counts one kind of messages.
type tap struct {
	name, subject   string
	messages, bytes atomic.Int64
}

// tap counts what crosses the links between zones, if there are several, until stop is called.
func (s *swarm) tap() (taps []*tap, stop func() error, err error) {
	if s.o.Zones == 1 {
		return nil, func() error { return nil }, nil
	}
	cfg := natsbus.DefaultConfig()
	cfg.InProcess = s.servers.NATS
	bus, err := natsbus.Connect(cfg, s.o.Log)
	if err != nil {
		return nil, nil, err
	}
	taps = []*tap{
		{name: "digests", subject: wire.SubjectDigest}, {name: "grants", subject: wire.SubjectGrants("*")},
		{name: "announcements", subject: wire.SubjectAnnounce}, {name: "pings", subject: wire.SubjectPings("*")},
	}
	for _, t := range taps {
		if _, err := bus.Subscribe(t.subject, "", func(m *messaging.Msg) {
			t.messages.Add(1)
			t.bytes.Add(int64(len(m.Data)))
		}); err != nil {
			return nil, nil, errors.Join(err, bus.Close())
		}
	}
	return taps, bus.Close, nil
}
