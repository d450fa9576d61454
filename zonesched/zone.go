// Package zonesched is the core of a zone's scheduler: it decides where and when each call of the zone runs. It is a
// plain state machine: no goroutine, no clock, no I/O, no lock. The caller passes the time and carries out the
// returned actions, so the simulator and the daemon run the same code. Not safe for concurrent use: zoned runs one
// step at a time. It does not run functions (nodeagent), learn (learner) or elect leaders (membership).
//
// Inside, times are float64 milliseconds relative to now. Events and actions have time.Time and time.Duration.
package zonesched

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/baseline"
	"github.com/rubato-faas/rubato/zonesched/breaker"
	"github.com/rubato-faas/rubato/zonesched/internal/proof"
	"github.com/rubato-faas/rubato/zonesched/record"
	"github.com/rubato-faas/rubato/zonesched/reuse"
	"github.com/rubato-faas/rubato/zonesched/term"
)

// Predictor estimates execution times on candidate nodes. A predictor never changes: a new one arrives as an event,
// so that a recorded run repeats exactly.
type Predictor interface {
	// Estimate fills out[i] for cands[i]. It renews the Columns of candidates that are Stale. It allocates nothing.
	Estimate(req *api.Request, cands []api.Candidate, out []api.Estimate)
	// RunMs fills out[rank] with the call's run time in a warm sandbox where its key has this rank, on no node in
	// particular. It returns false if it knows nothing about the call beyond its function's mean. It allocates nothing.
	RunMs(req *api.Request, out []float64) bool
	// Version is that of its forest; 0 before the first one.
	Version() uint64
}

// Zone decides where and when calls run. Each part of its state has a file of its own.
type Zone struct {
	cfg       Config
	rng       *rand.Rand
	fleet     fleet            // nodes and functions
	queue     queue            // waiting calls
	policies  policies         // which policy decides
	trials    trials           // the comparison of policies that an operator has started
	pricer    pricer           // candidates and their costs
	peers     peers            // zones to which calls may go
	grantor   grantor          // zones from which calls may come
	prewarms  prewarms         // sandboxes that start without a call
	forecasts forecasts        // calls that are expected
	term      term.Term        // what it knows as the zone's leader
	isolation isolation        // whether it is partitioned from the rest of the zone
	parked    []*call          // calls that wait for the nodes' reports after a failover, see park
	calls     map[string]*call // by id; accepted and in progress
	served    servedCalls      // completed ones, whose senders may ask again
	counters  zoneview.Counters
	records   recorder
	demand    demandMeter

	// expectedKeys has, by idempotency key, the node that listed it before it had to report to this leader.
	expectedKeys map[string]*node
	// offered counts the nodes whose free slots were offered again since the last tick. offerFrom is where the next
	// tick continues. See offerAgain.
	offered, offerFrom int
	considered         call // by Consider
}

// New makes a zone without nodes, functions or predictor.
func New(cfg Config) (*Zone, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("zonesched config: %w", err)
	}
	configured, err := baseline.New(cfg.Policy, cfg.PolicyConfig)
	if err != nil {
		return nil, err
	}
	fallback, err := baseline.New(cfg.Fallback, cfg.PolicyConfig)
	if err != nil {
		return nil, err
	}
	if cfg.Rule != nil {
		configured = cfg.Rule
	}
	z := &Zone{
		cfg: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 0x9e3779b97f4a7c15)), calls: map[string]*call{},
		term:   term.New(term.Config{NodeTimeout: cfg.NodeTimeout, MaxCalls: cfg.MaxCalls}),
		served: newServedCalls(cfg.MaxCalls),
	}
	z.policies = policies{
		cfg: &z.cfg, rng: z.rng, counters: &z.counters, configured: configured, fallback: fallback,
		own: namedPolicy{cfg.Policy, cfg.PolicyConfig}, waitBreaker: breaker.NewWaiting(),
	}
	z.fleet = newFleet(&z.cfg, z.rng, &z.term)
	z.queue = queue{
		cfg: &z.cfg, totals: &z.fleet.totals, policies: &z.policies, tenants: tenants{byName: map[string]*usage{}},
		servedMs: ewma{w: 0.1}, accounts: z.fleet.accounts,
	}
	z.trials = trials{policies: &z.policies, queue: &z.queue}
	z.pricer = newPricer(&z.fleet, &z.queue, &z.policies)
	z.records = recorder{Ring: record.NewRing(cfg.Records), fleet: &z.fleet, policies: &z.policies, pricer: &z.pricer}
	z.peers = peers{
		cfg: &z.cfg, rng: z.rng, fleet: &z.fleet, pricer: &z.pricer, grants: map[string]*grantIn{}, copies: copies{},
		budget: budget{limit: cfg.ForwardBudgetMB * 1e6}, tenantZones: map[string]int{},
		inputSites: map[string]time.Time{},
	}
	z.grantor = grantor{cfg: &z.cfg, fleet: &z.fleet, queue: &z.queue, given: map[string]*grantOut{}}
	z.grantor.proofs = map[string]*proof.Book{}
	z.prewarms = prewarms{fleet: &z.fleet, counters: &z.counters, inProgress: map[string]prewarming{}}
	z.forecasts = forecasts{fleet: &z.fleet, policies: &z.policies, predict: cfg.Forecast}
	z.peers.calls = z.calls
	z.policies.setOrder()
	if cfg.Forecast == nil {
		z.forecasts.predict = (*reuse.History).At
	}
	return z, nil
}

// Step takes one event and appends to out what has to be done about it, in order.
func (z *Zone) Step(now time.Time, ev *Event, out []Action) []Action {
	switch ev.Kind {
	case EvArrive:
		out = z.arrive(now, ev, out)
	case EvCompletion:
		out = z.completion(now, ev.Completion, out)
	case EvUnsent:
		out = z.unsent(now, ev.Completion, out)
	case EvHeartbeat:
		z.term.Listen(now)
		out = z.heartbeat(now, ev.Heartbeat, out)
	case EvWake:
		out = z.timer(now, ev, out)
	case EvTick:
		out = z.tick(now, out)
	case EvCancel:
		out = z.cancel(now, ev, out)
	case EvJoin:
		z.calls[ev.ID].joinCaller()
	case EvForwardDone:
		out = z.forwardDone(now, ev, out)
	case EvPredictor:
		z.pricer.setPredictor(ev.Predictor)
	case EvFunctions:
		out = z.functions(now, ev, out)
	case EvSecrets:
		z.secretsChanged(ev.Secrets)
	case EvAccounts:
		out = z.accountsChanged(now, ev.Accounts, out)
	case EvPurge:
		out = z.purge(now, ev.ID, out)
	case EvLead:
		out = z.lead(now, ev.Epoch, ev.Resumed, out)
	case EvDepose:
		out = z.depose(now, out)
	case EvConfirmed:
		z.isolation.confirmedAt = now
	case EvHeld:
		out = z.heldElsewhere(now, ev, out)
	case EvObjects:
		z.fleet.listed(ev.ID, ev.Objects)
	case EvCopied:
		out = z.inputsCopied(now, ev, out)
	case EvShares:
		z.grantor.setShares(ev.Shares)
	case EvGrant:
		out = z.granted(now, ev.Grant, out)
	case EvReceipt:
		out = z.receipt(now, ev.Receipt, out)
	case EvStreamed:
		z.peers.streamed(now, ev.Stream)
	case EvPolicy:
		if z.policies.set(ev) {
			z.trials.configure(ev.Trial)
		}
	case EvTrial:
		z.trials.restore(ev.TrialState)
	case EvPrewarm:
		out = z.prewarmAsked(now, ev.ID, ev.Count, out)
	case EvExpect:
		z.forecasts.expect(now, ev.Call)
	case EvHistories:
		z.forecasts.restoreHistories(now, ev.Histories)
		z.demand.restoredIn = z.term.Epoch()
		z.peers.budget.restore(now, ev.Spending)
	case EvAcquit:
		z.fleet.acquitNode(ev.ID)
	case EvHandOver:
		out = z.handOver(now, z.fleet.byName[ev.ID], out)
	case EvStage:
		out = z.stage(now, ev, out)
	}
	out = z.refill(now, z.releaseAll(now, z.settle(now, out)))
	if ev.Kind == EvTick || ev.Kind == EvHeartbeat || ev.Kind == EvCompletion { // after the calls, which come first
		out = z.advanceRequests(now, out)
	}
	return z.settle(now, out)
}

// tick finds silent nodes. If the zone leads, it also offers free slots again, keeps sandboxes warm and grants capacity
// to other zones.
func (z *Zone) tick(now time.Time, out []Action) []Action {
	z.fleet.measure(now)
	z.fleet.discountPause(now)
	z.isolation.count(now, &z.fleet)
	out = z.expire(now, out)
	z.served.expire(now)
	z.fleet.reviewEjections(now)
	z.findDormant(now)
	if !z.term.Leads() {
		return out
	}
	out = z.askAgain(now, out)
	z.trials.tick(now)
	z.fleet.findStuck(now)
	out = z.offerAll(now, out)
	z.queue.tenants.forgetTenants(now)
	z.queue.renewFavored(now)
	z.term.Forget(now)
	z.queue.clearNode(now)
	z.queue.retryDownloads()
	out = z.fillMinWarm(now, out)
	out = z.warmAhead(now, out)
	out = z.prewarms.expireStages(now, out)
	return z.peers.ping(now, z.grantor.issueGrants(now, out))
}

// settle lets calls decide again whose plan no longer holds after this step, for example since their node is full
// now. No round frees a slot, so the loop ends. The limit of 64 rounds only matters if there is a bug.
func (z *Zone) settle(now time.Time, out []Action) []Action {
	for round := 0; len(z.queue.redo) > 0 && round < 64; round++ {
		todo := z.queue.redo
		z.queue.redo = nil
		for _, c := range todo {
			c.redo = false
			if c.state == callWaiting { // an earlier round may have completed it
				out = z.decide(now, c, out)
			}
		}
	}
	for _, c := range z.queue.redo {
		c.redo = false
	}
	z.queue.redo = z.queue.redo[:0]
	return out
}

// Epoch is the epoch under which this scheduler leads; zero if it does not lead.
func (z *Zone) Epoch() api.Epoch { return z.term.Epoch() }
