// Package takeover decides when a standby replaces the leader of its zone before the leader's lease expires. Machine is
// a plain state machine: it has no goroutine, no clock and no I/O. Each scheduler runs one (zoned).
//
// The standby pings the leader every 100 ms. A leader has failed if one of these holds:
//   - The ping has no responders, twice in a row: its process has exited.
//   - It does not reply for Config.Silence: it hangs, or its machine is down or partitioned.
//
// It may also be the standby that is partitioned. So the standby asks all nodes to report. If most of them do, it
// revokes the leader's lease, and the oldest standby leads. If that one is dead, too, the same happens to it. In all
// other cases the lease decides.
//
// Reaching the nodes does not prove a way to the leader: NATS relays a message over one route only, and routes return
// one by one. So a scheduler that has started, or was cut off or paused, revokes nothing until a leader has replied to
// it, or it has reached most nodes for a while. One that was deposed has probably lost only the route to its successor,
// and the two would depose each other forever. So it needs a reply, unless that successor does not reach most nodes.
package takeover

import (
	"cmp"
	"maps"
	"time"
)

const (
	probeInterval = 100 * time.Millisecond
	// reprobeDelay is the delay before a probe without responders is retried.
	reprobeDelay = 50 * time.Millisecond
	// reportInterval is how often nodes are asked to report while a leader seems to have failed.
	reportInterval = time.Second
	// reportTimeout is how long nodes may take to report. Then a standby with only a few reports is partitioned.
	reportTimeout = 500 * time.Millisecond
	// startupGrace is how long a new leader may take to subscribe. It may learn of its election after the other
	// standbys.
	startupGrace = 500 * time.Millisecond
	// reconnectGrace is how long the others may take to reconnect after this scheduler was disconnected.
	reconnectGrace = 2 * time.Second
	// RouteGrace is how long the route to the leader may return after those to most nodes. A later one costs one change
	// of leader. A leader that has lost all its routes, but not etcd, is replaced only after this time.
	RouteGrace = 5 * time.Second
	// lossAfter is the time without a reply after which the leader's responses may be lost too.
	lossAfter = 3 * probeInterval
	// silenceHalfLife is the time after which the doubled Silence of a scheduler is halved.
	silenceHalfLife = 10 * time.Minute
)

// Config of a Machine.
type Config struct {
	// Name is that of this scheduler. Another leader with this name is its earlier process.
	Name string
	// Silence is the time without a reply after which a leader counts as failed.
	Silence time.Duration
	// Lease is the TTL of a leader's lease. Silence doubles for a scheduler that was replaced although it was only
	// slow, up to this.
	Lease time.Duration
	// Lost is the time after which a zone counts as leaderless if nobody has replaced the failed one.
	Lost time.Duration
}

// Machine watches the leader of a zone for one standby.
type Machine struct {
	cfg        Config
	hadReply   bool               // a leader has replied: silence is not caused by this standby's permissions
	slower     map[string]silence // raised Silence of schedulers that were replaced although they were only slow
	old        string             // the last leader that was replaced because of silence
	replacedAt time.Time
	joined     time.Time // when the others should have reconnected after the last EvDisconnected
	isResuming bool      // no probe has followed the last EvDisconnected, so a reply is from before it
	doubt      doubt
	leads      bool
	ledUntil   time.Time // when this scheduler last learned that it was replaced
	watch                // is reset for each leader
}

// doubt says why a silent leader may be healthy. Any reply of a leader ends it.
type doubt struct {
	hasReturned bool // this scheduler has started, or was cut off or paused
	hasLed      bool
	reachedAt   time.Time // since when it reaches most nodes; zero if it does not
}

type watch struct {
	leader       string // empty if this scheduler leads, or nobody does
	alive        time.Time
	from         time.Time // probes without responders count from this time
	missedProbes int       // probes since the last reply
	gone         time.Time // the first probe without responders; zero: none
	asked        time.Time // when the nodes were asked to report; zero: there is no reason to
	revoking     bool
	cutOff       bool // already emitted
	lost         bool // already emitted
}

// silence is the time for which a scheduler may be silent, as set at a time.
type silence struct {
	allowed time.Duration
	at      time.Time
}

// New makes a machine that knows of no leader yet.
func New(cfg Config) *Machine {
	return &Machine{cfg: cfg, slower: map[string]silence{}, doubt: doubt{hasReturned: true}}
}

// Step handles one event, and appends the actions to out.
func (m *Machine) Step(now time.Time, ev Event, out []Action) []Action {
	switch {
	case ev.Kind == EvDisconnected:
		m.joined = now.Add(reconnectGrace)
		m.isResuming = true
		m.doubt.noteCutOff()
	case ev.Kind == EvLeader && ev.Mine:
		m.doubt = doubt{hasLed: true}
		fallthrough
	case ev.Kind == EvLeader:
		if m.leads {
			m.ledUntil = now
		}
		m.leads = ev.Mine
		if m.silentFor() > m.allowed(m.leader, now)/2 { // another standby may have been slightly faster
			m.old, m.replacedAt = m.leader, now
		}
		m.watch = watch{leader: ev.Leader, alive: now, from: now.Add(startupGrace)}
		if m.from.Before(m.joined) {
			m.from = m.joined
		}
	case ev.Kind == EvReply && ev.Leader != m.leader:
		m.lateReply(now, ev.Leader)
		return out
	case ev.Kind == EvNoResponders && ev.Leader != m.leader:
		return out
	}
	if m.leader == "" {
		return out
	}
	switch ev.Kind {
	case EvLeader, EvWake:
		m.missedProbes++
		m.isResuming = false
		out = append(out, Action{Kind: ActWake, At: now.Add(probeInterval)}, Action{Kind: ActProbe})
		if m.silentFor() > m.allowed(m.leader, now) {
			out = m.check(now, out)
		}
	case EvDisconnected:
		m.watch = watch{leader: m.leader, alive: m.alive, from: m.joined}
		out = append(out, Action{Kind: ActWake, At: now.Add(probeInterval)})
	case EvReply:
		m.hadReply = true
		// A reply names no sender, and a leader that was just replaced may still be subscribed to its own probes.
		mayBeOwn := now.Sub(m.ledUntil) < startupGrace
		if !m.isResuming && !mayBeOwn {
			m.doubt = doubt{}
		}
		m.watch = watch{leader: m.leader, alive: now, from: now}
	case EvNoResponders:
		out = m.nobody(now, out)
	case EvNodes:
		out = m.nodes(now, ev, out)
	case EvRevoked: // if the leader stays the same, the revocation failed: check again before the next one
		m.revoking, m.gone, m.asked = false, time.Time{}, time.Time{}
	}
	return out
}

// nobody handles a probe without responders.
func (m *Machine) nobody(now time.Time, out []Action) []Action {
	m.missedProbes = 0
	if now.Before(m.from) {
		return out
	}
	if !m.lost && now.Sub(m.from) >= m.cfg.Lost {
		m.lost = true
		out = append(out, Action{Kind: ActLost})
	}
	switch {
	case m.gone.IsZero():
		m.gone = now
		out = append(out, Action{Kind: ActWake, At: now.Add(reprobeDelay)})
	case now.Sub(m.gone) < reprobeDelay:
		return out
	}
	return m.check(now, out)
}

// check asks the nodes to report, and later how many did.
func (m *Machine) check(now time.Time, out []Action) []Action {
	switch {
	case m.revoking:
		return out
	case now.Sub(m.asked) >= reportInterval:
		m.asked = now
		return append(out, Action{Kind: ActAsk})
	}
	return append(out, Action{Kind: ActCount, Alive: m.alive, Asked: m.asked})
}

// nodes handles the number of nodes that have reported since they were asked.
func (m *Machine) nodes(now time.Time, ev Event, out []Action) []Action {
	switch {
	case m.asked.IsZero() || m.revoking: // the leader has replied meanwhile
	case 2*ev.Reported > ev.Known:
		m.doubt.reachedAt = cmp.Or(m.doubt.reachedAt, now)
		if m.leader == m.cfg.Name || m.doubt.isOver(now, ev) {
			m.revoking = true
			return append(out, Action{Kind: ActRevoke, Silent: m.gone.IsZero()})
		}
	case now.Sub(m.asked) >= reportTimeout:
		m.doubt.reachedAt = time.Time{}
		// A NATS server may have fallen silent with the leader's machine. Its nodes need a while to notice that.
		nodesMayBeMoving := m.gone.IsZero() && now.Sub(m.alive) <= reconnectGrace+reportTimeout
		if !nodesMayBeMoving {
			m.doubt.noteCutOff()
		}
		if ev.Known > 0 && !m.cutOff {
			m.cutOff = true
			return append(out, Action{Kind: ActCutOff})
		}
	}
	return out
}

func (d *doubt) noteCutOff() {
	d.hasReturned = true
	d.reachedAt = time.Time{}
}

// isOver reports whether a scheduler that reaches most nodes may depose a silent leader.
func (d *doubt) isOver(now time.Time, nodes Event) bool {
	hasWaited := now.Sub(d.reachedAt) >= RouteGrace
	if d.hasLed {
		leaderReachesNodes := 2*nodes.WithoutHello <= nodes.Known
		return hasWaited && !leaderReachesNodes
	}
	return hasWaited || !d.hasReturned
}

// MissesPings reports whether the leader has not replied for a few pings, or the last one had no responders. Behind a
// broken route, it still runs calls, whose responses do not arrive either.
func (m *Machine) MissesPings(now time.Time) bool {
	isSilent := now.Sub(m.alive) > lossAfter
	return m.leader != "" && (isSilent || !m.gone.IsZero())
}

// silentFor is how long the leader has not replied. It counts probes, not time: if this scheduler was paused itself,
// the leader had no chance to reply.
func (m *Machine) silentFor() time.Duration {
	if !m.hadReply {
		return 0
	}
	return time.Duration(m.missedProbes) * probeInterval
}

// allowed is the time for which a leader may be silent.
func (m *Machine) allowed(leader string, now time.Time) time.Duration {
	return m.slower[leader].left(now, m.cfg.Silence)
}

func (s silence) left(now time.Time, least time.Duration) time.Duration {
	return max(s.allowed>>min(now.Sub(s.at)/silenceHalfLife, 32), least)
}

// lateReply handles a reply from an earlier leader. If it comes soon after the replacement, that leader was only slow,
// and may be silent for twice the time when it leads again.
func (m *Machine) lateReply(now time.Time, leader string) {
	allowed := m.allowed(leader, now)
	if leader != m.old || now.Sub(m.replacedAt) > allowed {
		return
	}
	m.old = ""
	maps.DeleteFunc(m.slower, func(_ string, s silence) bool { return s.left(now, m.cfg.Silence) == m.cfg.Silence })
	m.slower[leader] = silence{max(min(2*allowed, m.cfg.Lease), m.cfg.Silence), now}
}
