package zoned

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/source/sourced"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/zoned/catalogcache"
	"github.com/rubato-faas/rubato/zonesched/zoned/predictor"
	"github.com/rubato-faas/rubato/zonesched/zoned/ticker"
)

const (
	// Sizes of pages. A call with all its inputs takes 2 kB, and a reply must fit into one message.
	decisionsPage = 200
	callsPage     = 400
	// sharesTimeout limits the wait for the coordinator's whole table.
	sharesTimeout = 500 * time.Millisecond
)

// queries is the leader's side of admin.Client.
type queries struct {
	*env
	sched     *scheduler
	catalog   *catalogcache.Cache
	predictor *predictor.Trainer
	models    *discovery
	roster    *roster
	ticker    *ticker.Ticker
	sources   *sourced.Manager
	admin     *admin.Client
	hubKey    *HubKey
	nested    NestedHandler
	// nestedActive counts the requests of functions in progress. A shutdown waits for them.
	nestedActive atomic.Int64
	// commits orders the commits of settings.
	commits *semaphore.Weighted
}

// route serves the queries of other schedulers, and the nested calls of nodes.
func (q *queries) route() messaging.Route {
	return messaging.OnRequest(q.conn, wire.SubjectLeader(q.cfg.Zone, "query"), func(req *wire.Query, replyTo string) {
		q.tasks.Go(func() {
			switch req.Kind {
			case wire.KindNested:
				q.serveNested(req.Nested, replyTo, nil)
				return
			case kindMovedNested:
				q.serveMovedNested(req, replyTo)
				return
			}
			ctx, cancel := context.WithTimeout(q.tasks.Ctx, admin.Timeout-time.Second) // so that an error reaches the sender
			defer cancel()
			var b []byte
			v, err := q.serve(q.hubKey.withAuthor(ctx, req), req.Kind, req.Arg)
			if err == nil {
				b, err = json.Marshal(v)
			}
			q.conn.Send(replyTo, wire.NewQueryReply(req, b, err))
		})
	})
}

// serve decodes and runs a wire.Query. The methods of admin.Client write the arguments and name the results' types.
func (q *queries) serve(ctx context.Context, kind, arg string) (any, error) {
	core, view, callers := q.sched.core, q.sched.view, q.sched.sessions.Callers
	onLoop := func(f func() any) (any, error) { return read(ctx, q.sched, f) }
	switch kind {
	case "zone":
		return q.zone(ctx)
	case "nodes":
		return q.nodes(ctx, arg)
	case "node":
		return q.node(ctx, arg)
	case "activity":
		return withJSON(ctx, arg, q.tallies)
	case meter.QueryKind:
		return withJSON(ctx, arg, q.metering.receive)
	case "search":
		return withJSON(ctx, arg, q.search)
	case "log":
		return withJSON(ctx, arg, q.admin.PullCallLog)
	case "logs":
		return withJSON(ctx, arg, q.admin.PullLogs)
	case "drain", "undrain":
		return q.drain(ctx, arg, kind == "undrain")
	case "printers":
		return q.logNodes(ctx, arg)
	case "sandboxes":
		return q.sandboxes(ctx, arg)
	case "explain":
		return q.explain(ctx, arg)
	case "decisions", "ended", "timeline":
		return q.page(ctx, kind, arg)
	case "model":
		return q.predictor.View(), nil
	case "models":
		return q.models.live(ctx, arg == "reachable")
	case "schedules":
		return q.ticker.Statuses(arg)
	case "schedule":
		tenant, name, _ := strings.Cut(arg, "/")
		return q.ticker.Status(tenant, name)
	case "run-schedule":
		tenant, name, _ := strings.Cut(arg, "/")
		return q.ticker.RunNow(ctx, tenant, name)
	case "brokers":
		return q.sources.Brokers(arg), nil
	case "sources":
		return q.sourceStatuses(arg), nil
	case "check-source":
		return withJSON(ctx, arg, q.sources.Check)
	case "await-source":
		return withJSON(ctx, arg, q.awaitSource)
	case "skip-source":
		return withJSON(ctx, arg, q.sources.SkipFailing)
	case "llm":
		return onLoop(func() any { return view.ModelServers(time.Now()) })
	case "hour":
		return q.predictor.Hour(arg)
	case "use":
		return onLoop(func() any { return view.FunctionUse(time.Now(), arg) })
	case "limits":
		return onLoop(func() any {
			limits := view.Limits(arg)
			for i := range limits {
				limits[i].Waiting += callers.Queue().Waiting(limits[i].Function)
			}
			return limits
		})
	case "routes":
		return onLoop(func() any { return view.Routes(arg) })
	case "policy":
		return q.setPolicy(ctx, arg)
	case "mode":
		return q.setMode(ctx, arg)
	case "trial":
		return q.trial(ctx)
	case "start-trial":
		return withJSON(ctx, arg, q.startTrial)
	case "stop-trial":
		return q.stopTrial(ctx)
	case "modes":
		return onLoop(func() any { return q.policy().Modes })
	case "prewarm":
		return q.prewarm(ctx, arg)
	case "stage":
		return q.stage(ctx, arg)
	case "secret":
		return q.awaitSecret(ctx, arg)
	case "revision":
		return withJSON(ctx, arg, func(ctx context.Context, revision uint64) (struct{}, error) {
			return struct{}{}, q.catalog.AwaitRevision(ctx, revision)
		})
	case "saved":
		return withJSON(ctx, arg, q.roster.await)
	case "flush":
		return onLoop(func() any {
			q.conn.Send(wire.SubjectAllNodes(q.cfg.Zone, "flush"), &wire.Flush{Epoch: core.Epoch()})
			return struct{}{}
		})
	case "tenants":
		rejected := q.admin.Rejections.List(time.Now(), false)
		return onLoop(func() any { return admin.ZoneTenants{Tenants: view.Tenants(time.Now()), Rejected: rejected} })
	case "refused":
		var r wire.Rejections
		err := wire.Decode([]byte(arg), &r)
		if err == nil {
			q.admin.Rejections.Add(time.Now(), r.List...)
		}
		return (*struct{})(nil), err
	case "known":
		return onLoop(func() any { return callers.Core.Knows(arg) })
	case "kept":
		return onLoop(func() any { return callers.ResendResults() })
	case "held":
		var zone string
		var leader api.Epoch
		if _, err := fmt.Sscanf(arg, "%s %d.%d", &zone, &leader.Generation, &leader.Revision); err != nil {
			return nil, fmt.Errorf("%w: %q: want a zone and the epoch of its leader", api.ErrInvalid, arg)
		}
		return onLoop(func() any { return core.HeldFor(time.Now(), zone, leader) })
	}
	return nil, fmt.Errorf("%w: unknown query %q", api.ErrInvalid, kind)
}

// page serves the lists of decisions and calls. arg is "SEQUENCE[ TENANT]".
func (q *queries) page(ctx context.Context, kind, arg string) (any, error) {
	from, tenant, _ := strings.Cut(arg, " ")
	since, err := strconv.ParseUint(from, 10, 64)
	if err != nil && (from != "" || kind == "timeline") {
		return nil, fmt.Errorf("%w: sequence %q: want a number", api.ErrInvalid, from)
	}
	return read(ctx, q.sched, func() any {
		view, now := q.sched.view, time.Now()
		ring := fmt.Sprintf("%s %v", q.cfg.Name, q.sched.sessions.Callers.Core.Epoch())
		switch kind {
		case "timeline":
			return admin.Timeline{
				Ring: ring, Now: now.Truncate(time.Millisecond), Zone: q.cfg.Zone, Timeline: view.Timeline(since, tenant),
			}
		case "ended":
			c := admin.Calls{Ring: ring, Now: now, UnderWay: view.InProgress()}
			c.Calls, c.Next, c.Lost = view.Ended(since, callsPage)
			return c
		}
		var t admin.Tail
		t.Decisions, t.Next = view.Decisions(since, decisionsPage)
		return t
	})
}

func (q *queries) zone(ctx context.Context) (admin.ZoneView, error) {
	s, cfg := q.sched, q.cfg.Sched
	var partialShares bool
	z, err := read(ctx, s, func() admin.ZoneView {
		c, mode := s.view, s.view.Mode()
		cfg.Policy, cfg.PolicyConfig, cfg.Mode = c.PolicyName(), c.PolicyConfig(), mode.Kind
		if mode.Share >= 0 {
			cfg.Canary = mode.Share
		}
		partialShares = s.shares.partial
		z := admin.ZoneView{
			PolicyView: q.policy(), Tier: q.cfg.Tier, Region: q.cfg.Region, Leader: q.cfg.Name, Epoch: s.core.Epoch(),
			Leaders: s.history.with(s.core), Guard: c.WaitingBreaker(), Trust: c.ForestBreaker(),
			Resort: json.RawMessage(admin.RetiredResort), Load: c.Load(), Used: c.Usage(), Shares: s.shares.inUse(),
		}
		z.Counters.Counters = c.Counters()
		return z
	})
	if err != nil {
		return z, err
	}
	if partialShares {
		ctx, cancel := context.WithTimeout(ctx, sharesTimeout)
		defer cancel()
		if all, err := q.admin.Shares(ctx); err == nil {
			z.Shares = all
		}
	}
	if q.deps.Async != nil {
		if n, err := q.deps.Async.Pending(ctx); err == nil {
			z.Async = &n
		}
	}
	z.Settings, err = conf.Values(&cfg)
	return z, err
}

func (q *queries) explain(ctx context.Context, id string) (admin.Explanation, error) {
	var found bool
	e, err := read(ctx, q.sched, func() (e admin.Explanation) {
		if e.Decision, found = q.sched.view.Backlogged(id, q.sched.sessions.Callers.Queue().FunctionOf(id)); !found {
			e.Decision, found = q.sched.view.Decision(id)
		}
		if found {
			e.Words = e.Explain()
		}
		return e
	})
	if err == nil && !found {
		err = fmt.Errorf("%w: no decision about invocation %q in zone %s (the last %d are kept)",
			api.ErrNotFound, id, q.cfg.Zone, q.cfg.Sched.Records)
	}
	return e, err
}

// prewarm serves "FUNCTION,COUNT".
func (q *queries) prewarm(ctx context.Context, arg string) (admin.Prewarmed, error) {
	function, n, _ := strings.Cut(arg, ",")
	count, err := strconv.Atoi(n)
	if err != nil {
		return admin.Prewarmed{}, fmt.Errorf("%w: count %q: want a number", api.ErrInvalid, n)
	}
	return read(ctx, q.sched, func() admin.Prewarmed {
		before := q.sched.view.Counters().Prewarmed
		q.sched.Step(&zonesched.Event{Kind: zonesched.EvPrewarm, ID: function, Count: count})
		return admin.Prewarmed{Started: int(q.sched.view.Counters().Prewarmed - before)}
	})
}
