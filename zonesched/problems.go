package zonesched

import (
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
)

const (
	// failingStarts is the number of failed starts in a row from which a function with MinWarm has a problem.
	failingStarts = 2
	// failingCalls is the least number of errors among an edge site's last calls that make a problem, for failingFor.
	failingCalls = 5
	failingFor   = 15 * time.Minute
)

// Problems returns what the leader knows to be wrong with its zone.
func (in *Inspector) Problems(now time.Time) (all zoneview.Problems) {
	fl := in.fleet
	if fl.totals.slots == 0 && fl.cfg.place().RunsFunctions() && fl.term.LedFor(now) >= warmDelay {
		all.Add("", zoneview.NoNodes)
	}
	// In a large zone, one tenant's bug is no concern of the operator.
	calls, errors := fl.runs.Last(api.RecentRuns)
	mostFail := errors >= failingCalls && 2*errors > calls && now.Sub(fl.runs.failedAt) < failingFor
	if mostFail && !fl.cfg.place().Trusted() {
		all.Add("", wire.Remark{Problem: "most of its last calls have failed", Fix: `Find the errors with "rubato logs".`})
	}
	for _, n := range fl.nodes {
		all.Add(n.name, n.remarks(now)...)
	}
	for _, name := range sortedKeys(in.FailingNodes()) {
		if len(all) < zoneview.MaxProblems {
			all.Add(name, fl.byName[name].failingFunctions().Remark(name))
		}
	}
	for _, id := range in.prewarms.asking {
		if f := fl.fns[id]; f.warmFails >= failingStarts && f.boxes(api.MaxMinWarm) <= f.h.warming() {
			all.Add("", wire.Remark{
				Problem: fmt.Sprintf("function %s has --min-warm, but its sandboxes keep failing to start", id),
				Fix:     fmt.Sprintf("Find the cause with: rubato logs %s --tenant %s", f.spec.Name, f.spec.Tenant),
			})
		}
	}
	fl.addOverloads(now, &all)
	return all
}

// addOverloads names the functions that are stuck, and those whose callers mostly give up.
func (fl *fleet) addOverloads(now time.Time, all *zoneview.Problems) {
	for _, f := range fl.stuck {
		if f.lacksHeadroom(true) {
			all.Add("", wire.Remark{
				Problem: fmt.Sprintf("function %s is stuck: its calls run far longer than usual, and fill the nodes", f.name),
				Fix:     "Check the database or service that it waits for. A lower --run-timeout or --max-running limits it.",
			})
		}
	}
	var names []string
	for _, f := range fl.index.active.All() {
		if p := &f.impatience; p.exceeds(0.5) && now.Sub(p.givenUpAt) < time.Minute {
			names = append(names, f.name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		all.Add("", wire.Remark{
			Problem: fmt.Sprintf("most callers of function %s give up because its calls wait too long", name),
			Fix:     "Add nodes, or raise its --max-running or --min-warm. Callers should retry with backoff.",
		})
	}
}

func (n *node) remarks(now time.Time) []wire.Remark {
	switch check := n.contact.healthCheck; {
	case check == nil:
	case n.health.live:
		return check.Remarks
	case !n.health.left && !check.Ephemeral && now.Sub(n.contact.lastSeen) < zoneview.RemovedAfter:
		return []wire.Remark{{Urgent: true, Problem: "sends no heartbeats", Fix: "Start the machine, or check its log."}}
	}
	return nil
}
