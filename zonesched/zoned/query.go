package zoned

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/conf"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/breaker"
	"github.com/rubato-faas/rubato/zonesched/record"
)

const queryTimeout = 5 * time.Second

// Explanation is a recorded decision, and its description in words.
type Explanation struct {
	record.Decision
	Words string `json:"words"`
}

// Tail is a page of the latest decisions.
type Tail struct {
	Next      uint64            `json:"next"`
	Decisions []record.Decision `json:"decisions"`
}

// Calls is a page of finished calls, in the order in which they ended.
type Calls struct {
	// Ring names the list that Next counts in. It changes with the leader, also if an earlier leader returns.
	Ring string `json:"ring"`
	// Now is the leader's clock, which also stamps the arrivals of calls.
	Now  time.Time `json:"now"`
	Next uint64    `json:"next"`
	// Lost is the number of calls that ended since the last page, but were overwritten.
	// UnderWay is the number of calls in progress.
	Lost     uint64            `json:"lost"`
	UnderWay int               `json:"under_way"`
	Calls    []record.Decision `json:"calls"`
}

// Timeline is the answer to GET /v1/timeline. Ring, Now and Next are as in Calls.
type Timeline struct {
	Ring string    `json:"ring"`
	Now  time.Time `json:"now"`
	Zone string    `json:"zone"`
	zonesched.Timeline
}

// ring names the list of ended calls.
func (d *Daemon) ring() string { return fmt.Sprintf("%s %v", d.cfg.Name, d.callers.Epoch()) }

// Ruling tells which policy decides in a zone, and how far it acts.
type Ruling struct {
	Zone     string        `json:"zone"`
	Policy   string        `json:"policy"`
	WaitMs   float64       `json:"wait_ms,omitempty"` // of the fixed-delay policies
	Mode     string        `json:"mode"`
	Fallback string        `json:"fallback"`
	Modes    FunctionModes `json:"function_modes,omitempty"`
}

// ruling returns the present one. Call it on the loop.
func (d *Daemon) ruling() Ruling {
	r := Ruling{
		Zone: d.cfg.Zone, Policy: d.core.PolicyName(), Mode: d.core.Mode().String(), Fallback: d.cfg.Sched.Fallback,
		Modes: functionModes(d.core),
	}
	if strings.HasPrefix(r.Policy, "fixed-delay") {
		r.WaitMs = float64(d.core.PolicyConfig().FixedDelay) / float64(time.Millisecond)
	}
	return r
}

// ZoneView is the answer to GET /v1/zone.
type ZoneView struct {
	Ruling
	Tier     string              `json:"tier"`
	Region   string              `json:"region"`
	Leader   string              `json:"leader"`
	Epoch    api.Epoch           `json:"epoch"`
	Leaders  []LeaderView        `json:"leaders"` // the present one is the last
	Guard    breaker.WaitingView `json:"guard"`
	Trust    breaker.ForestView  `json:"trust"`
	Resort   json.RawMessage     `json:"resort"`
	Load     zonesched.Load      `json:"load"`
	Used     zonesched.Used      `json:"used"`
	Shares   []api.Share         `json:"shares"`
	Counters struct {
		zonesched.Counters
		formerCounters
	} `json:"counters"`
	// Async is how many asynchronous calls have not ended. It is missing if the queue does not tell.
	Async *uint64 `json:"async,omitempty"`
	// Settings are the scheduler's present settings, by their names below zone.scheduler in the configuration.
	Settings map[string]any `json:"settings"`
}

// formerCounters are always 0, and formerView always says the same. They are in ZoneView because programs read them.
type formerCounters struct{ Scouted, ShadowSlots, RuleDropped, RuleRestored uint64 }

const formerView = `{"fallback":false,"by_rule":0,"by_fallback":0,"loss":0,"doubt":-1,"share":1}`

// settings returns the configuration with the changes that operators have made since. Call it on the loop.
func (d *Daemon) settings() zonesched.Config {
	now, m := d.cfg.Sched, d.core.Mode()
	now.Policy, now.PolicyConfig, now.Mode = d.core.PolicyName(), d.core.PolicyConfig(), m.Kind
	if m.Share >= 0 {
		now.Canary = m.Share
	}
	return now
}

// Query sends a question about the zone to its leader. Kinds, with their arguments:
//   - nodes (see Daemon.nodes)
//   - zone, modes, flush, tenants
//   - drain (node), undrain (node)
//   - refused (a wire.Refusals)
//   - printers (tenant/function): the nodes to ask for its output
//   - use (tenant/function): what its calls were measured to use
//   - routes (tenant/function): its routes, with calls and predicted times
//   - hour (tenant/function): how long its calls took
//   - model ("here": of this scheduler, even if it is a standby)
//   - explain (id), known (id: is this call in progress?)
//   - decisions (sequence), ended (sequence), timeline (sequence[ tenant])
//   - policy (name[,wait]), mode (mode[ tenant/function])
//   - prewarm (function,count)
func (d *Daemon) Query(ctx context.Context, kind, arg string) (json.RawMessage, error) {
	return d.QueryZone(ctx, d.cfg.Zone, kind, arg)
}

// QueryZone is Query for any zone. The bus carries the question to its leader.
func (d *Daemon) QueryZone(ctx context.Context, zone, kind, arg string) (json.RawMessage, error) {
	if err := api.CheckName("zone", zone); err != nil { // the name becomes part of a subject
		return nil, err
	}
	switch {
	case zone == d.cfg.Zone && (d.role.Load().Mine || kind == "model" && arg == "here"):
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		return d.queryHere(ctx, kind, arg)
	case kind == "nodes" && arg == "":
		return d.nodesOf(ctx, zone)
	}
	return d.askLeader(ctx, zone, kind, arg)
}

// askLeader sends a question over the bus.
func (d *Daemon) askLeader(ctx context.Context, zone, kind, arg string) (json.RawMessage, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	b, err := wire.Encode(&wire.Query{Kind: kind, Arg: arg, TakesZip: true})
	if err != nil {
		return nil, err
	}
	reply, err := d.deps.Bus.Request(ctx, wire.SubjectLeader(zone, "query"), b)
	if errors.Is(err, messaging.ErrNoResponders) {
		return nil, fmt.Errorf("%w: zone %q has no leader now, or there is no such zone (rubato zones lists them): %w",
			api.ErrUnavailable, zone, messaging.ErrNoResponders)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: leader of zone %s: %w", api.ErrUnavailable, zone, err)
	}
	return queryData(reply)
}

// queryData returns the data of a wire.QueryReply.
func queryData(reply []byte) (json.RawMessage, error) {
	var r wire.QueryReply
	if err := wire.Decode(reply, &r); err != nil {
		return nil, fmt.Errorf("zoned query: %w", err)
	}
	return r.JSON()
}

func (d *Daemon) queryHere(ctx context.Context, kind, arg string) (json.RawMessage, error) {
	// A function on the loop can run after the caller has gone. So read what it writes only if err is nil.
	var v any
	var err error
	look := func(f func()) { err = d.view(ctx, f) }
	switch kind {
	case "nodes":
		v, err = d.nodes(ctx, arg)
	case "printers":
		v, err = d.printers(ctx, arg)
	case "use":
		look(func() { v = d.core.FunctionUse(arg) })
	case "routes":
		look(func() { v = d.core.Routes(arg) })
	case "hour":
		v, err = d.learn.hourOf(arg)
	case "zone":
		v, err = d.zoneView(ctx)
	case "tenants":
		v, err = d.tenantsHere(ctx)
	case "refused":
		var r wire.Refusals
		if err = wire.Decode([]byte(arg), &r); err == nil {
			d.refusals.add(time.Now(), r.List...)
		}
	case "model":
		v = d.learn.view()
	case "explain":
		v, err = d.explain(ctx, arg)
	case "timeline":
		from, tenant, _ := strings.Cut(arg, " ")
		since, perr := strconv.ParseUint(from, 10, 64)
		if perr != nil {
			return nil, fmt.Errorf("%w: sequence %q: want a number", api.ErrInvalid, from)
		}
		look(func() {
			v = Timeline{
				Ring: d.ring(), Now: time.Now().Truncate(time.Millisecond), Zone: d.cfg.Zone,
				Timeline: d.core.Timeline(since, tenant),
			}
		})
	case "decisions", "ended":
		since, perr := strconv.ParseUint(arg, 10, 64)
		if perr != nil && arg != "" {
			return nil, fmt.Errorf("%w: sequence %q: want a number", api.ErrInvalid, arg)
		}
		look(func() {
			if kind == "ended" {
				c := Calls{Ring: d.ring(), Now: time.Now(), UnderWay: d.core.UnderWay()}
				c.Calls, c.Next, c.Lost = d.core.Ended(since, endedPage)
				v = c
				return
			}
			var t Tail
			t.Decisions, t.Next = d.core.Decisions(since, tailPage)
			v = t
		})
	case "policy":
		if err = d.setPolicy(ctx, arg); err == nil {
			look(func() { v = d.ruling() })
		}
	case "mode":
		if err = d.setMode(ctx, arg); err == nil {
			look(func() { v = d.ruling() })
		}
	case "kept":
		look(func() { v = d.sendAnswers() })
	case "held":
		var zone string
		var leader api.Epoch
		if _, err := fmt.Sscanf(arg, "%s %d.%d", &zone, &leader.Generation, &leader.Revision); err != nil {
			return nil, fmt.Errorf("%w: %q: want a zone and the epoch of its leader", api.ErrInvalid, arg)
		}
		look(func() { v = d.core.HeldFor(time.Now(), zone, leader) })
	case "known":
		look(func() { v = d.callers.Knows(arg) })
	case "modes":
		look(func() { v = functionModes(d.core) })
	case "drain", "undrain":
		v, err = d.drain(ctx, arg, kind == "undrain")
	case "prewarm":
		fn, n, _ := strings.Cut(arg, ",")
		count, perr := strconv.Atoi(n)
		if perr != nil {
			return nil, fmt.Errorf("%w: count %q: want a number", api.ErrInvalid, n)
		}
		look(func() { v = d.prewarm(fn, count) })
	case "flush":
		look(func() { d.send(wire.SubjectAllNodes(d.cfg.Zone, "flush"), &wire.Flush{Epoch: d.core.Epoch()}) })
		v = struct{}{}
	default:
		return nil, fmt.Errorf("%w: unknown query %q", api.ErrInvalid, kind)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

func (d *Daemon) zoneView(ctx context.Context) (*ZoneView, error) {
	z := &ZoneView{}
	var settings zonesched.Config
	var partial bool
	if err := d.view(ctx, func() {
		*z = ZoneView{
			Ruling: d.ruling(), Tier: d.cfg.Tier, Region: d.cfg.Region, Leader: d.cfg.Name, Epoch: d.core.Epoch(),
			Leaders: d.leaders(),
			Guard:   d.core.WaitingBreaker(), Trust: d.core.ForestBreaker(), Resort: json.RawMessage(formerView),
			Load: d.core.Load(), Used: d.core.Used(), Shares: d.shares.inUse(),
		}
		partial = d.shares.partial
		z.Counters.Counters = d.core.Counters()
		settings = d.settings()
	}); err != nil {
		return nil, err
	}
	if partial {
		z.Shares = d.wholeTable(ctx, z.Shares)
	}
	if d.deps.Async != nil {
		if n, err := d.deps.Async.Pending(ctx); err == nil {
			z.Async = &n
		}
	}
	var err error
	z.Settings, err = conf.Values(&settings)
	return z, err
}

func (d *Daemon) explain(ctx context.Context, id string) (*Explanation, error) {
	e, found := &Explanation{}, false
	if err := d.view(ctx, func() {
		if e.Decision, found = d.core.Decision(id); found {
			e.Words = e.Explain()
		}
	}); err != nil {
		return nil, err
	}
	if !found {
		return nil, fmt.Errorf("%w: no decision about invocation %q in zone %s (the last %d are kept)",
			api.ErrNotFound, id, d.cfg.Zone, d.cfg.Sched.Records)
	}
	return e, nil
}

// Prewarming tells how many sandboxes were started by a request to prewarm.
type Prewarming struct {
	Begun int `json:"begun"`
}

func (d *Daemon) prewarm(fn string, count int) Prewarming {
	before := d.core.Counters().Prewarmed
	d.step(&zonesched.Event{Kind: zonesched.EvPrewarm, ID: fn, Count: count})
	return Prewarming{int(d.core.Counters().Prewarmed - before)}
}

// tailPage limits one answer to a query for decisions, endedPage one for ended calls.
// A call with all its inputs takes 2 kB, and the answer must fit into one message of the bus.
const (
	tailPage  = 200
	endedPage = 400
)
