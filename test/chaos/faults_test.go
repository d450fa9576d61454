//go:build integration

package chaos

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// fault is something that `make chaos` does to a cluster under load.
type fault struct {
	name   string // selects it: make chaos FAULT=name
	title  string // in the table
	inject func(c *cluster, l *load) error
	// late is the largest share of calls with an idempotency key that may fail. none: no other call may fail either.
	late float64
	none bool
	options
}

// faults are in the order of the table.
var faults = []fault{
	{
		name: "kill-leader", title: "a zone's leader is killed every 10 s", late: .001,
		inject: func(c *cluster, l *load) error {
			return every(10*time.Second, 30, func() error { return killLeaders(l, c.zones[0]) })
		},
	},
	{
		name: "kill-leaders", title: "the leaders of both zones are killed every 10 s", late: .001,
		inject: func(c *cluster, l *load) error {
			return every(10*time.Second, 30, func() error { return killLeaders(l, c.zones...) })
		},
	},
	{
		name: "kill-receiver", title: "a zone that runs another one's calls loses its leader every 10 s", late: .01,
		full: true,
		inject: func(c *cluster, l *load) error {
			return every(10*time.Second, 6, func() error { return killLeaders(l, c.zones[1]) })
		},
	},
	{
		name: "kill-both-ends", title: "a zone that forwards and its receiver lose their leaders every 10 s", late: .01,
		full: true,
		inject: func(c *cluster, l *load) error {
			return every(10*time.Second, 6, func() error { return killLeaders(l, c.zones...) })
		},
	},
	{
		name: "homes/kill-leader", title: "a home zone loses its leader every 10 s", late: .001,
		homes: true, copies: rareFunctions,
		inject: func(c *cluster, l *load) error { // no call that the other zone has accepted may fail
			return every(10*time.Second, 8, func() error { return killLeaders(l, c.zones[1]) })
		},
	},
	{
		name: "pause-leader", title: "a leader is paused for 5 s (SIGSTOP)", late: .01,
		inject: func(c *cluster, l *load) error {
			return every(12*time.Second, 5, func() error { return pauseLeader(l, c.zones[0]) })
		},
	},
	{
		name: "hand-over", title: "a leader stops in order (SIGTERM)", none: true,
		inject: func(c *cluster, l *load) error {
			return every(10*time.Second, 5, func() error { return restartLeader(l, c.zones[0]) })
		},
	},
	{
		name: "kill-node", title: "a node is killed", late: .01,
		inject: func(c *cluster, l *load) error {
			z, i := c.zones[0], 0
			return every(15*time.Second, 4, func() error {
				n := z.nodes[i%len(z.nodes)]
				i++
				l.mark("SIGKILL "+n.name, z.name, n.name)
				n.kill()
				return errors.Join(n.start(), n.up())
			})
		},
	},
	{
		name: "partition", title: "a leader is cut off the network for 10 s", late: .01,
		apart: true,
		inject: func(c *cluster, l *load) error {
			return every(20*time.Second, 4, func() error {
				z := c.zones[0]
				lead, err := z.leader()
				if err != nil {
					return err
				}
				l.mark("cut "+z.schedulers[lead].name, z.name, "")
				if err := z.machines[lead].cut(true); err != nil {
					return err
				}
				pause(10 * time.Second)
				l.mark("mend "+z.schedulers[lead].name, z.name, "")
				return z.machines[lead].cut(false)
			})
		},
	},
	{
		name: "broken-route", title: "the route between a leader and one of two standbys breaks for 20 s", late: .02,
		site: true, apart: true, inject: breakRoutes,
	},
	{
		name: "full-disk", title: "the disk of NATS is full for 10 s, then NATS restarts", late: .5,
		small: true,
		inject: func(c *cluster, l *load) error {
			l.mark("disk full", "", "")
			file := filepath.Join(c.disk(), "filler")
			if err := fill(file); err != nil {
				return err
			}
			pause(10 * time.Second)
			if err := os.Remove(file); err != nil {
				return err
			}
			l.mark("NATS restarts", "", "")
			if err := errors.Join(c.servers.stop(), c.servers.start()); err != nil {
				return err
			}
			return errors.Join(c.servers.up(), all(c.processes(), (*process).up))
		},
	},
	{
		name: "damaged-disk", title: "three machines restart with a damaged disk, one after another",
		site: true, inject: damageDisks,
	},
	{
		name: "rolling-restart", title: "all schedulers restart, one after another", none: true,
		inject: func(c *cluster, l *load) error { return restartAll(c, l) },
	},
}

// pause lets the load go on for a while.
func pause(d time.Duration) { <-time.After(d) }

// every does something at a steady pace, and then lets the load go on for one more interval.
func every(d time.Duration, times int, do func() error) error {
	tick := time.NewTicker(d)
	defer tick.Stop()
	for range times {
		<-tick.C
		if err := do(); err != nil {
			return err
		}
	}
	<-tick.C
	return nil
}

// killLeaders kills the leaders of zones at once. It starts them again when there are new ones.
func killLeaders(l *load, zones ...*zone) error {
	var leaders []*process
	for _, z := range zones {
		lead, err := z.leader()
		if err != nil {
			return err
		}
		leaders = append(leaders, z.schedulers[lead])
	}
	for i, p := range leaders {
		l.mark("SIGKILL "+p.name, zones[i].name, "")
		p.signal(syscall.SIGKILL)
	}
	for i, p := range leaders {
		<-p.done
		if _, err := zones[i].leader(); err != nil {
			return err
		}
		if err := p.start(); err != nil {
			return err
		}
	}
	return all(leaders, (*process).up)
}

func pauseLeader(l *load, z *zone) error {
	lead, err := z.leader()
	if err != nil {
		return err
	}
	p := z.schedulers[lead]
	l.mark("SIGSTOP "+p.name, z.name, "")
	p.signal(syscall.SIGSTOP)
	pause(5 * time.Second)
	l.mark("SIGCONT "+p.name, z.name, "")
	p.signal(syscall.SIGCONT)
	return nil
}

func restartLeader(l *load, z *zone) error {
	lead, err := z.leader()
	if err != nil {
		return err
	}
	return restart(l, z, z.schedulers[lead])
}

// restart stops a daemon in order and starts it again. The fault concerns a zone, or all of them (nil).
func restart(l *load, z *zone, p *process) error {
	name := ""
	if z != nil {
		name = z.name
	}
	l.mark("SIGTERM "+p.name, name, "")
	if err := p.stop(); err != nil {
		return err
	}
	if err := p.start(); err != nil {
		return err
	}
	return p.up()
}

// restartAll restarts all schedulers as docs/guides/upgrades.md says: in each zone, the leader is the last.
func restartAll(c *cluster, l *load) error {
	for _, z := range c.zones {
		lead, err := z.leader()
		if err != nil {
			return err
		}
		for i := range z.schedulers {
			if err := restart(l, z, z.schedulers[(lead+1+i)%len(z.schedulers)]); err != nil {
				return err
			}
		}
	}
	return nil
}

// fill writes a file until the disk is full.
func fill(file string) error {
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	for size := 1 << 20; size > 0; {
		if _, err := f.Write(make([]byte, size)); errors.Is(err, syscall.ENOSPC) {
			size /= 2
		} else if err != nil {
			return err
		}
	}
	return nil
}
