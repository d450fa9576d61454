package zoned

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/source"
	"github.com/rubato-faas/rubato/internal/source/sourced"
	"github.com/rubato-faas/rubato/zonesched/callers"
)

// maxSourceProblems limits the reply about the sources of all tenants.
const maxSourceProblems = 100

// BatchHandler runs a call of a source, whose payload has this many messages. The response has the whole result.
type BatchHandler func(ctx context.Context, inv *api.Invocation, payload []byte, messages int) *wire.Response

// HandleBatches sets the handler for the calls of sources. Call it before Run.
func (d *Daemon) HandleBatches(h BatchHandler) { d.sched.batches = h }

func newSources(d *Daemon) *sourced.Manager {
	deps := sourced.Deps{
		Tasks: d.tasks, Log: d.deps.Log, Brokers: d.deps.Brokers, Catalog: d.Catalog, Zone: sourceZone{d},
		Changed: d.sched.triggers.sourcesChanged, Dir: d.cfg.Dir,
	}
	if d.deps.Async != nil {
		deps.Letters = d.deps.Async.Letters
	}
	return sourced.New(d.cfg.Zone, deps)
}

// sourceZone implements sourced.Zone.
type sourceZone struct{ *Daemon }

// Leads asks the loop, which detects a pause before it runs anything.
func (z sourceZone) Leads() bool {
	leads, _ := read(z.tasks.Ctx, z.sched, z.sched.leads)
	return leads && z.leader.Mine()
}

func (z sourceZone) Running(ctx context.Context, suffix string) (_ map[string]string, complete bool, _ error) {
	type reply struct {
		calls    map[string]string
		complete bool
	}
	r, err := read(ctx, z.sched, func() reply {
		return reply{z.sched.view.Unfinished(suffix), z.sched.KnowsRunning(time.Now())}
	})
	return r.calls, r.complete, err
}

func (z sourceZone) Slots(ctx context.Context) source.Slots {
	slots, _ := read(ctx, z.sched, func() (s source.Slots) {
		s.Total, s.Free, s.Calls = z.sched.view.SlotUse()
		return s
	})
	return slots
}

func (z sourceZone) HasCall(ctx context.Context, zone, id string) (bool, error) {
	return z.Admin.HasCall(ctx, zone, id)
}

func (z sourceZone) Secret(tenant, name string) ([]byte, error) {
	r, ok := z.Vault.Secret(tenant, name)
	if !ok {
		return nil, fmt.Errorf("%w: no secret %s (rubato secrets lists them)", api.ErrInvalid, name)
	}
	keys := z.Vault.Keys()
	value, err := keys.Ring.Open(r.Secret.KeyID, tenant, name, r.Secret.Ciphertext)
	if err != nil {
		return nil, fmt.Errorf("%w: secret %s: %s", api.ErrInvalid, name, keys.whyMissing(&z.cfg))
	}
	return []byte(value), nil
}

func (z sourceZone) Call(ctx context.Context, inv *api.Invocation, payload []byte, messages int) *wire.Response {
	if z.sched.batches == nil {
		return callers.Rejection(inv.ID, api.CodeUnavailable, "this scheduler does not run the calls of sources", 0)
	}
	return z.sched.batches(ctx, inv, payload, messages)
}

// sourceStatuses serves admin.Client.Sources.
func (q *queries) sourceStatuses(tenant string) []api.SourceStatus {
	all := q.sources.Statuses(tenant)
	if tenant == "" {
		all = slices.DeleteFunc(all, func(s api.SourceStatus) bool { return s.Problem == "" })
		all = all[:min(len(all), maxSourceProblems)]
	}
	return all
}

// awaitSource serves admin.Client.AwaitSource.
func (q *queries) awaitSource(ctx context.Context, r api.Resource) (api.SourceStatus, error) {
	q.catalog.Announced(r.Rev)
	return q.sources.Await(ctx, r)
}
