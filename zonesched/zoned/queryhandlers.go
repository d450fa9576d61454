package zoned

import (
	"context"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/internal/query"
	"github.com/rubato-faas/rubato/zonesched/schedule"
)

// queryUsage is sent by nodes, which cannot import package admin.
var queryUsage = query.New[meter.Receipt](meter.QueryKind, query.JSON[meter.Report]{})

// register connects each query of admin/queries.go to its handler. All components must exist.
func (q *queries) register() {
	q.registerZone(&q.mux)
	q.registerPolicies(&q.mux)
	q.registerFunctions(&q.mux)
	q.registerCalls(&q.mux)
	q.registerLetters(&q.mux)
	q.registerResources(&q.mux)
	q.registerDaemons(&q.mux)
}

func (q *queries) registerZone(m *query.Mux) {
	admin.QueryZone.Handle(m, withoutArg(q.zone))
	admin.QueryServing.Handle(m, withoutArg(q.serving))
	admin.QueryDrainZone.Handle(m, q.drainZone)
	admin.QueryTenants.Handle(m, withoutArg(q.tenants))
	admin.QueryModel.Handle(m, infallible(func(query.None) admin.ModelView { return q.predictor.View() }))
	admin.QueryModelServers.Handle(m, onLoop(q, func(query.None) zoneview.ModelServers {
		return q.sched.view.ModelServers(time.Now())
	}))
	admin.QueryLiveModels.Handle(m, func(ctx context.Context, which string) (admin.LiveModels, error) {
		return q.models.live(ctx, which == "reachable")
	})
	admin.QueryFlush.Handle(m, onLoop(q, func(query.None) struct{} {
		q.conn.Send(wire.SubjectAllNodes(q.cfg.Zone, "flush"), &wire.Flush{Epoch: q.sched.core.Epoch()})
		return struct{}{}
	}))
	admin.QueryLargestNodes.Handle(m, onLoop(q, func(query.None) []zoneview.Node {
		return q.sched.view.Largest(time.Now())
	}))
	admin.QueryNodePage.Handle(m, func(ctx context.Context, from string) (admin.NodePage, error) {
		return q.nodePage(ctx, from, messageEntries)
	})
	admin.QueryShortNodes.Handle(m, func(ctx context.Context, from string) (admin.NodePage, error) {
		page, err := q.nodePage(ctx, from, messageEntries)
		zoneview.SumSandboxes(page.Nodes)
		return page, err
	})
	admin.QueryAllNodes.Handle(m, withoutArg(q.allNodes)) // after those with a prefix
	admin.QueryCertificates.Handle(m, q.admin.PassRenewal)
	admin.QueryProblems.Handle(m, onLoop(q, func(query.None) zoneview.Problems { return q.sched.problems() }))
	admin.QueryNode.Handle(m, q.node)
	admin.QueryHandOver.Handle(m, onLoop(q, func(name string) bool {
		q.sched.Step(&zonesched.Event{Kind: zonesched.EvHandOver, ID: name})
		return q.sched.view.HandOverPending(name)
	}))
	admin.QueryDrain.Handle(m, func(ctx context.Context, name string) (zoneview.Node, error) {
		return q.drain(ctx, name, false)
	})
	admin.QueryUndrain.Handle(m, func(ctx context.Context, name string) (zoneview.Node, error) {
		return q.drain(ctx, name, true)
	})
}

func (q *queries) registerPolicies(m *query.Mux) {
	admin.QueryModes.Handle(m, onLoop(q, func(query.None) admin.FunctionModes { return q.policy().Modes }))
	admin.QuerySetMode.Handle(m, q.setMode)
	admin.QuerySetPolicy.Handle(m, q.setPolicy)
	admin.QueryTrial.Handle(m, withoutArg(q.trial))
	admin.QueryStartTrial.Handle(m, q.startTrial)
	admin.QueryStopTrial.Handle(m, withoutArg(q.stopTrial))
}

func (q *queries) registerFunctions(m *query.Mux) {
	admin.QueryHour.Handle(m, func(_ context.Context, id string) (admin.HourView, error) { return q.predictor.Hour(id) })
	admin.QueryUse.Handle(m, onLoop(q, func(id string) api.FunctionUse {
		return q.sched.view.FunctionUse(time.Now(), id)
	}))
	admin.QueryRuns.Handle(m, onLoop(q, q.sched.view.Runs))
	admin.QueryRoutes.Handle(m, onLoop(q, q.sched.view.Routes))
	admin.QuerySandboxes.Handle(m, q.sandboxes)
	admin.QueryLimits.Handle(m, onLoop(q, q.limits))
	admin.QueryPrewarm.Handle(m, q.prewarm)
	admin.QueryStage.Handle(m, q.stage)
	admin.QueryApplies.Handle(m, q.applyRecords)
}

func (q *queries) registerCalls(m *query.Mux) {
	admin.QueryExplain.Handle(m, q.explain)
	admin.QueryDecisions.Handle(m, onLoop(q, q.decisions))
	admin.QueryCalls.Handle(m, onLoop(q, q.completedCalls))
	admin.QueryTimeline.Handle(m, onLoop(q, q.timeline))
	admin.QueryActivity.Handle(m, q.tallies)
	admin.QuerySearch.Handle(m, q.search)
	admin.QueryQueue.Handle(m, q.listQueue)
	admin.QueryCancelQueue.Handle(m, q.cancelQueue)
	admin.QueryGroup.Handle(m, q.group)
	admin.QueryCallLog.Handle(m, q.admin.PullCallLog)
	admin.QueryLogs.Handle(m, q.admin.PullLogs)
	admin.QueryLogNodes.Handle(m, q.logNodes)
}

func (q *queries) registerResources(m *query.Mux) {
	admin.QuerySchedules.Handle(m, func(_ context.Context, tenant string) (map[string]schedule.Status, error) {
		return q.ticker.Statuses(tenant)
	})
	admin.QuerySchedule.Handle(m, func(_ context.Context, of query.Name) (schedule.Status, error) {
		return q.ticker.Status(of.Tenant, of.Name)
	})
	admin.QueryRunSchedule.Handle(m, func(ctx context.Context, of query.Name) (schedule.Run, error) {
		return q.ticker.RunNow(ctx, of.Tenant, of.Name)
	})
	admin.QueryBrokers.Handle(m, infallible(q.sources.Brokers))
	admin.QuerySources.Handle(m, infallible(q.sourceStatuses))
	admin.QueryCheckSource.Handle(m, q.sources.Check)
	admin.QueryAwaitSource.Handle(m, q.awaitSource)
	admin.QuerySkipSource.Handle(m, q.sources.SkipFailing)
	admin.QuerySkipBacklog.Handle(m, q.sources.SkipBacklog)
	admin.QuerySecret.Handle(m, q.awaitSecret)
	admin.QueryRevision.Handle(m, func(ctx context.Context, revision uint64) (struct{}, error) {
		return struct{}{}, q.catalog.AwaitRevision(ctx, revision)
	})
	admin.QuerySaved.Handle(m, q.roster.await)
}

func (q *queries) registerDaemons(m *query.Mux) {
	callers := q.sched.sessions.Callers
	admin.QueryAddRejections.Handle(m, infallible(func(r wire.Rejections) *struct{} {
		q.admin.Rejections.Add(time.Now(), r.List...)
		return nil
	}))
	admin.QueryHasCall.Handle(m, onLoop(q, func(arg string) bool {
		id, zones, restricted := strings.Cut(arg, " ")
		callers.Admit(id)
		if restricted {
			return callers.Core.CameFrom(id, strings.Fields(zones))
		}
		return callers.Core.Knows(id)
	}))
	admin.QueryHasCalls.Handle(m, onLoop(q, func(ids []string) []bool {
		known := make([]bool, len(ids))
		for i, id := range ids {
			known[i] = callers.Core.Knows(id) || callers.InIntake(id)
		}
		return known
	}))
	admin.QueryFindCall.Handle(m, q.findCall)
	admin.QueryHeldCalls.Handle(m, q.heldCalls)
	admin.QueryResendResults.Handle(m, onLoop(q, func(query.None) int { return callers.ResendResults() }))
	queryUsage.Handle(m, q.metering.receive)
}

// onLoop makes a handler of a function that must run on the scheduler's loop.
func onLoop[A, R any](q *queries, serve func(A) R) query.Handler[A, R] {
	return func(ctx context.Context, arg A) (R, error) {
		return read(ctx, q.sched, func() R { return serve(arg) })
	}
}

func withoutArg[R any](serve func(context.Context) (R, error)) query.Handler[query.None, R] {
	return func(ctx context.Context, _ query.None) (R, error) { return serve(ctx) }
}

func infallible[A, R any](serve func(A) R) query.Handler[A, R] {
	return func(_ context.Context, arg A) (R, error) { return serve(arg), nil }
}
