// Package manage serves the routes that manage a cluster: functions, schedules, sources, secrets, tenants and views of
// zones. It adds them to a gateway, which authenticates and admits their requests. No call passes through it. Changes
// go to the coordinators' catalog, and queries to the zones' leaders. All of it is safe for concurrent use.
package manage

import (
	"context"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
)

// Deps are what the routes use besides the gateway's own.
type Deps struct {
	Deployer   Deployer
	Limiter    Limiter
	Controller Controller
	Vault      Vault
	Schedules  ScheduleStore
	Sources    SourceStore
	// Async and DeadLetters serve the retry policies and dead letters of asynchronous calls.
	Async       AsyncSetter
	DeadLetters *deadletter.Store
	// RecordAction adds an action that changes nothing in the catalog to the audit log. It may be nil.
	RecordAction func(ctx context.Context, r api.AuditRecord, requestID string) error
	// Ledgers opens the store with the records of usage. If it is nil, they are among the gateway's objects.
	Ledgers func(context.Context) (objectstore.Store, error)
	// Report returns the body of GET /v1/doctor, as a value for JSON.
	Report func(context.Context) any
}

// API wires the routes. Its exported fields are for package lambda, and do not change after Register.
type API struct {
	Gateway   *gateway.Gateway
	Deps      Deps
	Functions *Functions

	admin    *adminRoutes
	accounts *accounts
}

// Register adds all routes to a gateway that does not serve yet.
func Register(g *gateway.Gateway, deps Deps) *API {
	zones := zones{g.Deps.Admin, g.Deps.Zone, g.Deps.Place}
	m := &API{
		Gateway: g, Deps: deps,
		Functions: &Functions{
			deployer: deps.Deployer, limiter: deps.Limiter, controller: deps.Controller, finder: g.Finder,
			store: g.Deps.Objects, zones: zones, limits: g.Limits, url: g.FunctionURL, log: g.Deps.Log,
			secrets: &secrets{deps.Vault, g.Finder, zones, deps.Sources}, checking: make(chan struct{}, maxContentChecks),
		},
		admin: &adminRoutes{
			zones: zones, finder: g.Finder, gateway: g, report: deps.Report, pacer: g.Pacer,
			ownLists: make(chan struct{}, maxFullLists), otherLists: make(chan struct{}, maxFullLists),
		},
		accounts: &accounts{g.Deps.Access, g.Finder, g.Auth, zones},
	}
	m.functionRoutes()
	m.resourceRoutes()
	m.viewRoutes()
	m.operatorRoutes()
	return m
}
