package takeover

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// world is what a standby meets. The functions get the time since the start.
type world struct {
	leader func(time.Duration) EventKind // reply to probes: EvReply, EvNoResponders, or silence
	nodes  func(time.Duration) (heard, known int)
	etcd   func(time.Duration) string // the leader after a revocation; empty: etcd does not answer
}

// hangs means that no reply comes.
const hangs = EvWake

func always(k EventKind) func(time.Duration) EventKind {
	return func(time.Duration) EventKind { return k }
}

// until returns a leader that answers, and then does what k says.
func until(end time.Duration, k EventKind) func(time.Duration) EventKind {
	return func(at time.Duration) EventKind {
		if at < end {
			return EvReply
		}
		return k
	}
}

func (w *world) fill() {
	if w.nodes == nil {
		w.nodes = func(time.Duration) (int, int) { return 3, 4 }
	}
	if w.etcd == nil {
		w.etcd = func(time.Duration) string { return "next" }
	}
}

// play runs a machine that follows the leader "a", and returns what it did apart from its probes.
func (w *world) play(m *Machine, from, to time.Duration) string {
	w.fill()
	start := time.Unix(1e9, 0)
	var log []string
	var wake time.Time
	var leader string
	var step func(time.Time, Event)
	step = func(now time.Time, ev Event) {
		at := now.Sub(start)
		if ev.Kind == EvLeader {
			leader = ev.Leader
		}
		for _, a := range m.Step(now, ev, nil) {
			switch a.Kind {
			case ActProbe:
				if r := w.leader(at); r != hangs {
					step(now, Event{Kind: r, Leader: leader})
				}
				continue
			case ActWake:
				wake = a.At
				continue
			case ActCount:
				heard, known := w.nodes(at)
				step(now, Event{Kind: EvNodes, Reported: heard, Known: known})
				continue
			}
			log = append(log, fmt.Sprintf("%v %v", at, a))
			if a.Kind != ActRevoke {
				continue
			}
			next := w.etcd(at)
			step(now, Event{Kind: EvRevoked})
			if next != "" {
				step(now, Event{Kind: EvLeader, Leader: next})
			}
		}
	}
	wake = start.Add(from)
	step(wake, Event{Kind: EvLeader, Leader: "a"})
	for !wake.After(start.Add(to)) {
		step(wake, Event{Kind: EvWake})
	}
	return strings.Join(log, ", ")
}

func config() Config {
	return Config{Silence: time.Second, Lease: 4 * time.Second, Lost: 6 * time.Second}
}

func TestTakeover(t *testing.T) {
	for _, c := range []struct {
		name string
		world
		runs time.Duration
		want string
	}{
		{"the leader lives", world{leader: always(EvReply)}, time.Minute, ""},
		{
			"its process has ended",
			world{leader: until(time.Second, EvNoResponders), etcd: func(time.Duration) string { return "" }},
			1050 * time.Millisecond,
			"1s ask, 1.05s revoke",
		},
		{
			"the next one is dead, too",
			world{leader: until(time.Second, EvNoResponders)}, 1700 * time.Millisecond,
			"1s ask, 1.05s revoke, 1.55s ask, 1.6s revoke",
		},
		{
			"it connects again within 50 ms",
			world{leader: func(at time.Duration) EventKind {
				if at == time.Second {
					return EvNoResponders
				}
				return EvReply
			}}, time.Minute, "1s ask",
		},
		{
			"it hangs",
			world{leader: until(time.Second, hangs), etcd: func(time.Duration) string { return "" }}, 2100 * time.Millisecond,
			"2s ask, 2.1s revoke (silent)",
		},
		{
			"it hangs for a moment",
			world{leader: func(at time.Duration) EventKind {
				if at%(2*time.Second) < 900*time.Millisecond {
					return hangs
				}
				return EvReply
			}}, time.Minute, "",
		},
		{
			"it has never answered, so that permissions may be wrong",
			world{leader: always(hangs)}, time.Minute, "",
		},
		{
			"the standby is cut off",
			world{leader: until(time.Second, hangs), nodes: func(time.Duration) (int, int) { return 2, 4 }},
			4 * time.Second, "2s ask, 2.5s cut off, 3s ask, 4s ask",
		},
		{
			"the zone has no nodes",
			world{leader: until(time.Second, EvNoResponders), nodes: func(time.Duration) (int, int) { return 0, 0 }},
			2100 * time.Millisecond, "1s ask, 2.05s ask",
		},
		{
			"etcd is away",
			world{leader: until(time.Second, EvNoResponders), etcd: func(time.Duration) string { return "" }},
			1300 * time.Millisecond,
			"1s ask, 1.05s revoke, 1.15s ask, 1.2s revoke, 1.3s ask",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := c.play(New(config()), 0, c.runs); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestLostLeaderIsToldOnce(t *testing.T) {
	w := world{leader: until(time.Second, EvNoResponders), etcd: func(time.Duration) string { return "" }}
	got := w.play(New(config()), 0, time.Minute)
	if strings.Count(got, "lost") != 1 || !strings.Contains(got, "6.9s lost") && !strings.Contains(got, "6.95s lost") {
		t.Error(got)
	}
}

// A leader that was only slow gets more time when it leads again, and later less. One that really hung does not.
func TestSlowLeaderGetsMoreTime(t *testing.T) {
	m, start := New(config()), time.Unix(1e9, 0)
	for i, c := range []struct{ late, want time.Duration }{
		{10 * time.Second, 1}, {time.Second / 2, 1}, {time.Second / 2, 2}, {time.Second / 2, 4}, {10 * time.Second, 4},
	} {
		from := time.Duration(i) * time.Minute
		w := world{leader: func(at time.Duration) EventKind {
			if at == from {
				return EvReply
			}
			return hangs
		}}
		end := from + c.want*time.Second + 200*time.Millisecond
		got := w.play(m, from, end)
		if want := fmt.Sprintf("%v ask, %v revoke (silent)", end-100*time.Millisecond, end); got != want {
			t.Errorf("time %d: got %s, want %s", i, got, want)
		}
		m.Step(start.Add(end+c.late), Event{Kind: EvReply, Leader: "a"}, nil)
	}
	for after, want := range map[time.Duration]time.Duration{
		time.Minute: 4, 12 * time.Minute: 2, 24 * time.Minute: 1, 1000 * time.Hour: 1,
	} {
		if got := m.allowed("a", start.Add(4*time.Minute+after)); got != want*time.Second {
			t.Errorf("after %v: %v, want %d s", after, got, want)
		}
	}
}

// A standby that leads, or was disconnected, or paused, suspects nobody.
func TestOwnTrouble(t *testing.T) {
	m, now := New(config()), time.Unix(1e9, 0)
	after := func(d time.Duration, ev Event) string {
		now = now.Add(d)
		return strings.Trim(fmt.Sprint(m.Step(now, ev, nil)), "[]")
	}
	for i, c := range []struct {
		after time.Duration
		ev    Event
		want  string
	}{
		{0, Event{Kind: EvLeader, Leader: "a"}, "wake probe"},
		{0, Event{Kind: EvReply, Leader: "a"}, ""},
		{time.Hour, Event{Kind: EvWake}, "wake probe"}, // it was paused: the answer is still on its way
		{time.Hour, Event{Kind: EvWake}, "wake probe"},
		{0, Event{Kind: EvDisconnected}, "wake"},
		{time.Second, Event{Kind: EvWake}, "wake probe"},
		{0, Event{Kind: EvNoResponders, Leader: "a"}, ""}, // the leader has not connected again either
		{2 * time.Second, Event{Kind: EvNoResponders, Leader: "a"}, "wake ask"},
		{0, Event{Kind: EvLeader}, ""}, // this scheduler leads
		{time.Hour, Event{Kind: EvWake}, ""},
		{time.Hour, Event{Kind: EvNoResponders, Leader: "a"}, ""},
		{0, Event{Kind: EvDisconnected}, ""}, // it was paused, and only then learns of the next leader
		{0, Event{Kind: EvLeader, Leader: "b"}, "wake probe"},
		{startupGrace, Event{Kind: EvNoResponders, Leader: "b"}, ""}, // that one has not connected again
		{reconnectGrace, Event{Kind: EvNoResponders, Leader: "b"}, "wake ask"},
	} {
		if got := after(c.after, c.ev); got != c.want {
			t.Errorf("step %d: %q, want %q", i, got, c.want)
		}
	}
}

// The standby reaches all nodes, and its probes have no responders from 10 s on.
func TestWhenAStandbyInDoubtRevokes(t *testing.T) {
	const never = time.Duration(0)
	reply, lead := Event{Kind: EvReply, Leader: "a"}, Event{Kind: EvLeader, Mine: true}
	follow, cut := Event{Kind: EvLeader, Leader: "a"}, Event{Kind: EvDisconnected}
	for name, c := range map[string]struct {
		name         string
		before       []Event
		gap          time.Duration // between those
		withoutHello int
		want         time.Duration // to the second
	}{
		"the leader has replied":      {before: []Event{follow, cut, {Kind: EvWake}, reply}, want: 10 * time.Second},
		"a reply from before a pause": {before: []Event{follow, cut, reply}, want: 10*time.Second + RouteGrace},
		"it has just started":         {before: []Event{follow}, want: 10*time.Second + RouteGrace},
		"it was cut off":              {before: []Event{follow, reply, cut}, want: 10*time.Second + RouteGrace},
		"its earlier process leads":   {name: "a", before: []Event{follow}, want: 10 * time.Second},
		"it was deposed":              {before: []Event{lead, follow}, want: never},
		"its successor has replied":   {before: []Event{lead, follow, reply}, gap: time.Second, want: 10 * time.Second},
		"it has replied to itself":    {before: []Event{lead, follow, reply}, gap: time.Millisecond, want: never},
		"its successor reaches none":  {before: []Event{lead, follow}, withoutHello: 2, want: 10*time.Second + RouteGrace},
	} {
		cfg, start := config(), time.Unix(1e9, 0)
		cfg.Name = c.name
		m, got := New(cfg), never
		for i, ev := range c.before {
			m.Step(start.Add(time.Duration(i)*c.gap), ev, nil)
		}
		for at := 10 * time.Second; at < time.Minute && got == never; at += probeInterval {
			m.Step(start.Add(at), Event{Kind: EvNoResponders, Leader: "a"}, nil)
			nodes := Event{Kind: EvNodes, Reported: 3, Known: 3, WithoutHello: c.withoutHello}
			if actions := m.Step(start.Add(at), nodes, nil); len(actions) > 0 && actions[0].Kind == ActRevoke {
				got = at.Truncate(time.Second)
			}
		}
		if got != c.want {
			t.Errorf("%s: it revokes after %v, want %v", name, got, c.want)
		}
	}
}

// The nodes of a silent server report only once they have moved to another one. A longer silence causes doubt.
func TestNodesThatLeaveASilentServerCauseNoDoubt(t *testing.T) {
	for away, wantsDoubt := range map[time.Duration]bool{1800 * time.Millisecond: false, 4 * time.Second: true} {
		m, start := New(config()), time.Unix(1e9, 0)
		m.Step(start, Event{Kind: EvLeader, Leader: "a"}, nil)
		m.Step(start, Event{Kind: EvReply, Leader: "a"}, nil)
		var revokedAt time.Duration
		for at := probeInterval; at < time.Minute && revokedAt == 0; at += probeInterval {
			m.Step(start.Add(at), Event{Kind: EvWake}, nil)
			nodes := Event{Kind: EvNodes, Known: 3}
			if at >= away {
				nodes.Reported = 3
			}
			if actions := m.Step(start.Add(at), nodes, nil); len(actions) > 0 && actions[0].Kind == ActRevoke {
				revokedAt = at
			}
		}
		hasDoubted := revokedAt >= away+RouteGrace
		if revokedAt == 0 || hasDoubted != wantsDoubt {
			t.Errorf("the nodes report after %v, and it revokes after %v", away, revokedAt)
		}
	}
}
