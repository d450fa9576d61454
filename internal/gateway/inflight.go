package gateway

import (
	"fmt"
	"sync/atomic"

	"github.com/rubato-faas/rubato/api"
)

// Calls fill the limits of requests in progress just when somebody must look at the cluster, or pause a function. So
// other requests have an allowance beyond these limits. Operators have their own, which tenants cannot use up.
const (
	tenantAllowance   = 16
	tenantsAllowance  = 256 // of all tenants together
	operatorAllowance = 64
)

// ticket is a request's place in the counters of a tenant and of all.
type ticket struct{ own, all *atomic.Int64 }

// enter counts a request until leave, or rejects it if a limit is reached.
func (a *Admission) enter(who *Identity, isCall bool) (ticket, error) {
	own := a.load(who.Tenant)
	t := ticket{&own.requests, &a.total.requests}
	ownFull, allFull := t.take(a.maxTenantInFlight, a.maxInFlight)
	admitted := !ownFull && !allFull
	if !admitted && !isCall {
		t, admitted = a.useAllowance(own, who.Operator || who.Monitor)
	}
	switch {
	case admitted:
		a.gauge.Inc()
		return t, nil
	case allFull:
		return t, notStarted{fmt.Errorf("%w: the gateway has %d requests in progress, its limit",
			api.ErrOverloaded, a.maxInFlight)}
	}
	return t, notStarted{fmt.Errorf("%w: tenant %s has %d requests in progress, its limit",
		api.ErrOverloaded, who.Tenant, a.maxTenantInFlight)}
}

func (a *Admission) useAllowance(own *load, operator bool) (t ticket, admitted bool) {
	t, ownLimit, allLimit := ticket{&own.extra, &a.total.extra}, int64(tenantAllowance), int64(tenantsAllowance)
	if operator {
		t, ownLimit, allLimit = ticket{&a.operators.extra, &a.operators.requests}, operatorAllowance, operatorAllowance
	}
	ownFull, allFull := t.take(ownLimit, allLimit)
	return t, !ownFull && !allFull
}

// take counts a request, unless one of the counters is full.
func (t ticket) take(ownLimit, allLimit int64) (ownFull, allFull bool) {
	if t.all.Add(1) > allLimit {
		t.all.Add(-1)
		return false, true
	}
	if t.own.Add(1) > ownLimit {
		t.release()
		return true, false
	}
	return false, false
}

func (t ticket) release() {
	t.own.Add(-1)
	t.all.Add(-1)
}

func (a *Admission) leave(t ticket) {
	t.release()
	a.gauge.Dec()
}
