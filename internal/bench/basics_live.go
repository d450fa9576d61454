package bench

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/daemons"
)

// live runs the situation on a new live cluster.
func (s *situation) live(ctx context.Context, o *BasicsOptions, policy string) (row BasicsRow, err error) {
	size := s.clusterFor(o.Live)
	bed := Testbed{Loads: s.loads(), Functions: o.Functions, Log: o.Log}
	configure := func(opts *daemons.Options) {
		opts.Nodes, opts.Schedulers, opts.Coordinators, opts.Zone.Gateway.Auth = size.nodes, 1, 1, "off"
		if !s.fullEdge {
			opts.Zones = opts.Zones[:1]
		}
		name, asDeclared := strings.CutSuffix(policy, declaredSuffix)
		node, sched := &opts.Node.Node.Node, &opts.Zone.Zone.Sched
		node.Slots, node.MemoryMB, node.ByUse = size.slots, size.memoryMB, !asDeclared
		node.Express = false                      // as in the simulated rows; beside calls that wait, an express call would be free
		sched.Policy, sched.Records = name, 1<<16 // enough records to explain all calls at the end
	}
	err = bed.Run(ctx, configure, func(c *Client) error {
		calls, times := s.drive(ctx, c, bed.Loads, size.allSlots())
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		row.MeanMs = stats.Mean(times)
		if row.Prewarms, err = c.Prewarms(ctx, bed.Loads[0].Tenant); err != nil {
			return err
		}
		return row.count(ctx, c, calls)
	})
	return row, err
}

// slowStart is the start time from which the example function sleep delays its start to match the situation.
const slowStart = 200 * time.Millisecond

// loads returns the situation's functions for deployment, with their inputs.
func (s *situation) loads() []*Load {
	loads := make([]*Load, len(s.functions))
	for i := range s.functions {
		f := &s.functions[i]
		loads[i] = &Load{Function: f.name, Example: f.example, Tenant: "default", MemoryMB: f.memory()}
		if f.example == "sleep" && f.start >= slowStart { // a real process starts faster
			loads[i].Env = map[string]string{"START_MS": fmt.Sprint(f.start.Milliseconds())}
		}
		if f.uniqueArtifact {
			loads[i].Suffix = "# " + f.name
		}
	}
	for i := range s.callers {
		if g := &s.callers[i]; g.inputs > 0 {
			loads[g.functions[0]].Objects = texts("basics/", g.inputs, basicInputBytes, basicInputBytes)
		}
	}
	return loads
}

// drive runs all callers. It returns all calls, and the measured latencies.
func (s *situation) drive(ctx context.Context, client *Client, loads []*Load, slots int) (all []Call, times []float64) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	began := time.Now()
	for i := range s.callers {
		g := &s.callers[i]
		for range s.size(g, slots) {
			wg.Go(func() {
				for k, pause := 0, g.from; k < g.calls || g.calls == 0; k, pause = k+1, g.pause {
					if Pause(ctx, pause) != nil {
						return
					}
					at := time.Since(began)
					if s.duration > 0 && at >= s.duration {
						return
					}
					f := g.functions[k%len(g.functions)]
					a := &Arrival{Load: loads[f], Payload: s.functions[f].payload}
					if g.inputs > 0 {
						a.Input = loads[f].Objects[k%g.inputs].Key
					}
					c := client.Send(ctx, a)
					mu.Lock()
					all = append(all, c)
					if k >= g.warmUpCalls && at >= s.warmUp && !g.background {
						times = append(times, c.E2EMs)
					}
					mu.Unlock()
				}
			})
		}
	}
	wg.Wait()
	return all, times
}

// count fills in the results that do not depend on the host. After a cold start or a fetch, it checks whether another
// node could have avoided it.
func (r *BasicsRow) count(ctx context.Context, client *Client, calls []Call) error {
	r.Calls = len(calls)
	for i := range calls {
		c := &calls[i]
		if !c.OK {
			r.Failed++
			continue
		}
		r.FetchedBytes += c.Fetched
		if c.Start != "warm" {
			r.ColdStarts++
		} else if c.Fetched == 0 {
			continue
		}
		e, err := client.explain(ctx, c)
		if err != nil {
			return err
		}
		if missedLocalNode(&e.Decision) {
			r.Worse++
		}
	}
	return nil
}
