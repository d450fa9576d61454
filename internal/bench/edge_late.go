package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// LateScene is a variant of ManyScene. It measures a further site, which gets calls only after the warm-up.
const LateScene = "late"

const (
	lateFunctions = 16
	lateCallsPerS = 0.3 // at each site
	// latePayload makes the example matmul compute for about 0.3 s on a whole core.
	latePayload = `{"n":700}`
	// noSharing is Rubato without the setting forward_by_proofs.
	noSharing = "no sharing"
	// withAnywhere is Rubato with functions that may run at the hub instead of waiting for a cold start.
	withAnywhere = "with anywhere"
)

func lateScene() edgeScene {
	return edgeScene{name: LateScene, about: fmt.Sprintf("a new site beside %d others, %d functions that compute",
		manySites, lateFunctions)}
}

func lateContenders() []string { return []string{edgeOnly, hubOnly, noSharing, withAnywhere, ours} }

// runLate gives each contender a new cluster, one after another: their hubs would compete for the host's cores.
func (o *EdgeOptions) runLate(ctx context.Context, seed uint64, progress func(float64)) (all edgeRun, _ error) {
	names := lateContenders()
	for i, name := range names {
		t := manyTrial{EdgeOptions: o, noSharing: name == noSharing, anywhere: name == withAnywhere}
		t.progress = func(share float64) { progress((float64(i) + share) / float64(len(names))) }
		err := t.addLate(ctx, name, seed, &all)
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

// addLate runs one contender, and adds the calls and the traffic of its last site to all.
func (t *manyTrial) addLate(ctx context.Context, contender string, seed uint64, all *edgeRun) (err error) {
	defer func() { err = errors.Join(err, t.stop(ctx)) }()
	sites := append(manySitesOf(ours), "site-late")
	pin := map[string][]string{edgeOnly: sites, hubOnly: {hubZone}}[contender]
	var loads []*Load
	for f := range lateFunctions {
		loads = append(loads, &Load{
			Function: fmt.Sprint("matmul", f), Example: "matmul", MemoryMB: edgeMemoryMB,
			Settings: map[string]any{"sites": pin},
		})
	}
	err = t.start(ctx, sites, loads)
	if err != nil {
		return err
	}
	warmUp := t.WarmUp
	if pin != nil { // there is nothing to learn
		warmUp = min(warmUp, 5*time.Second)
	}
	before := ReadCPU()
	linkMB := meterLinks(t.links[manySites:], 1)
	calls := t.replay(ctx, planLate(seed, loads, warmUp, t.Duration))
	calls = slices.DeleteFunc(calls, func(c Call) bool { return c.Arrival == nil || c.Arrival.zone != manySites })
	all.calls = append(all.calls, calls)
	all.linkMB = append(all.linkMB, linkMB()...)
	if cpu := before.Since(); !(cpu.Share() <= all.cpu.Share()) {
		all.cpu = cpu
	}
	return context.Cause(ctx)
}

// planLate returns Poisson arrivals in order of time. Each site ranks the functions in its own order.
func planLate(seed uint64, loads []*Load, warmUp, duration time.Duration) (arrivals []Arrival) {
	for site := range manySites + 1 {
		rng := rand.New(rand.NewPCG(seed, uint64(site)))
		zipf := rand.NewZipf(rng, 1.01, 1, lateFunctions-1)
		byRank := rng.Perm(lateFunctions)
		var at time.Duration
		if site == manySites {
			at = warmUp
		}
		for ; at < warmUp+duration; at += time.Duration(rng.ExpFloat64() / lateCallsPerS * float64(time.Second)) {
			arrivals = append(arrivals, Arrival{At: at, zone: site, Load: loads[byRank[zipf.Uint64()]], Payload: latePayload})
		}
	}
	slices.SortStableFunc(arrivals, func(a, b Arrival) int { return cmp.Compare(a.At, b.At) })
	return arrivals
}
