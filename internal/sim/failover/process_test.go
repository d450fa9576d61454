package failover

import (
	"slices"
	"strings"
	"time"
)

// process is a daemon on a dedicated machine.
type process struct {
	*world
	name       string
	life       int // number of its starts
	up         bool
	upAt, onAt time.Time // when it last started, and last went on after a pause
	paused     bool
	pausedAt   time.Time
	mailbox    []func() // what waits until the pause is over
	news       []func() // the part of it that does not wait for the loop: replies, then hellos
	noEtcd     bool     // it does not reach etcd
	etcdLostAt time.Time
	// partition is the part of the bus that it reaches. 0 is the main part. In another one it is alone, and does not
	// notice. -1: it has no connection at all. Then its messages leave when the connection is back.
	partition    int
	late         []func()
	disconnects  int       // how often it has lost its connection
	moved        time.Time // when island last changed
	split        time.Time // when it was last in another part
	routeReturns time.Time // when the last of its broken routes works again
	returnedAt   time.Time // when it has last started, or was back from a pause or a cut that it can notice
	repliedAt    time.Time // when a leader has last replied to its ping, perhaps one that is cut off with it
	// silenced: its server of the bus is silent, and it has not noticed yet. stalled has what it has sent meanwhile.
	silenced bool
	stalled  []func()
}

// do runs f in the process. A paused process does so after its pause.
func (p *process) do(life int, f func()) {
	switch {
	case !p.up || p.life != life:
	case p.paused:
		p.mailbox = append(p.mailbox, f)
	default:
		f()
	}
}

// in runs f in the process after d, unless it is killed before.
func (p *process) in(d time.Duration, f func()) {
	life := p.life
	p.after(d, func() { p.do(life, f) })
}

// repeat runs f in the process again and again.
func (p *process) repeat(d time.Duration, f func()) {
	p.in(d, func() { f(); p.repeat(d, f) })
}

// send takes a message to another process: f runs there. NATS delivers at most once. All messages go through its
// server, which keeps their order. A receiver works on each subject for itself, except that it sees replies at once.
// Now and then a message arrives twice, as if the sender had repeated it.
func (p *process) send(to *process, subject string, f func()) {
	life := to.life
	switch {
	case p.silenced:
		p.stalled = append(p.stalled, func() { p.send(to, subject, f) })
		return
	case p.partition < 0:
		p.late = append(p.late, func() { p.send(to, subject, f) })
		return
	case p.partition != to.partition || p.isBroken(way{p, to}):
		return
	}
	deliver := func() {
		switch {
		case to.partition < 0 || to.silenced || to.life != life || p.isBroken(way{p, to}):
		case to.paused && subject == "reply":
			to.news = slices.Insert(to.news, 0, f)
		case to.paused && subject == "hello":
			to.news = append(to.news, f)
		default:
			to.do(life, f)
		}
	}
	p.inOrder(p.name, p.latency(), func() {
		p.inOrder("to "+to.name, p.latency(), func() {
			if subject == "reply" {
				deliver()
				return
			}
			p.inOrder(subject+" "+to.name, p.between(0, time.Millisecond), func() {
				deliver()
				if p.rng.IntN(100) == 0 && !strings.HasPrefix(subject, "request") {
					deliver()
				}
			})
		})
	})
}

// inOrder runs f after d, but not before what was sent the same way earlier.
func (w *world) inOrder(way string, d time.Duration, f func()) {
	at := w.now.Add(d)
	if last := w.last[way]; at.Before(last) {
		at = last
	}
	w.last[way] = at
	w.at(at, f)
}

func (p *process) kill() {
	p.note("", "%s is killed", p.name)
	p.up, p.paused, p.mailbox, p.news, p.late = false, false, nil, nil, nil
	p.life++
}

func (p *process) killFor(d time.Duration, kill, start func()) {
	if p.up {
		kill()
		p.after(d, start)
	}
}

func (p *process) pauseFor(d time.Duration, wake func()) {
	if p.up && !p.paused {
		p.note("", "%s is paused", p.name)
		p.paused, p.pausedAt = true, p.now
		life := p.life
		p.after(d, func() {
			if p.life == life {
				wake()
			}
		})
	}
}

func (p *process) cutFor(d time.Duration, partition int) {
	if p.partition == 0 {
		p.connect(partition)
		p.after(d, func() { p.connect(0) })
	}
}

// silenceFor makes the process's server silent, until the process moves to another one after d. Half of these servers
// have only stalled, and deliver its messages seconds later.
func (p *process) silenceFor(d time.Duration) {
	p.note("", "the server of %s is silent", p.name)
	p.silenced = true
	p.after(d, func() {
		p.note("", "%s has moved to another server", p.name)
		stalled := p.stalled
		p.silenced, p.stalled = false, nil
		p.disconnects++
		if p.rng.IntN(2) == 0 {
			p.in(p.between(0, 4*time.Second), func() {
				for _, send := range stalled {
					send()
				}
			})
		}
	})
}

func (p *process) etcdFor(d time.Duration) {
	p.note("", "%s does not reach etcd", p.name)
	p.noEtcd, p.etcdLostAt = true, p.now
	p.after(d, func() { p.noEtcd = false; p.note("", "%s reaches etcd", p.name) })
}

// failedSince reports whether the process had a fault after t.
func (p *process) failedSince(t time.Time) bool {
	return !p.up || p.paused || p.upAt.After(t) || p.onAt.After(t) || p.cutSince(t)
}

// cutSince reports whether the process was cut off from the bus after t.
func (p *process) cutSince(t time.Time) bool {
	return p.partition != 0 || p.moved.After(t) || p.routeReturns.After(t)
}

// wake ends a pause.
func (p *process) wake() {
	p.note("", "%s continues", p.name)
	mailbox := append(p.news, p.mailbox...)
	p.paused, p.onAt, p.news, p.mailbox = false, p.now, nil, nil
	for _, f := range mailbox {
		f()
	}
}

// connect moves the process to another part of the bus.
func (p *process) connect(partition int) {
	p.note("", "%s is in part %d of the bus", p.name, partition)
	if p.partition > 0 {
		p.split = p.now
	}
	if partition < 0 {
		p.disconnects++
	}
	if partition == 0 && p.now.Sub(p.moved) > noticedCut && p.now.Sub(p.repliedAt) > noticedCut {
		p.returnedAt = p.now
	}
	p.partition, p.moved = partition, p.now
	late := p.late
	p.late = nil
	for _, f := range late {
		f()
	}
}
