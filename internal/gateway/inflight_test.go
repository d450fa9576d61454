package gateway

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestManagementRequestsHaveABoundedAllowance(t *testing.T) {
	a := &Admission{maxInFlight: 4, maxTenantInFlight: 4, gauge: prometheus.NewGauge(prometheus.GaugeOpts{})}
	var tickets []ticket
	fill := func(who Identity, isCall bool) (admitted int) {
		for t, err := a.enter(&who, isCall); err == nil; t, err = a.enter(&who, isCall) {
			tickets = append(tickets, t)
			admitted++
		}
		return admitted
	}
	calls, own := fill(Identity{Tenant: "acme"}, true), fill(Identity{Tenant: "acme"}, false)
	others := 0
	for i := range tenantsAllowance {
		others += fill(Identity{Tenant: fmt.Sprint("t", i)}, false)
	}
	operator := fill(Identity{Tenant: "acme", Operator: true}, false)
	if calls != 4 || own != tenantAllowance || own+others != tenantsAllowance || operator != operatorAllowance {
		t.Errorf("%d calls, %d requests of their tenant, %d of others, %d of the operator", calls, own, others, operator)
	}
	for _, t := range tickets {
		a.leave(t)
	}
	if again := fill(Identity{Tenant: "acme"}, false); again != 4+tenantAllowance {
		t.Errorf("afterwards, %d requests are admitted", again)
	}
}
