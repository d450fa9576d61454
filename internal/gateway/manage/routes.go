package manage

import (
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/setting"
)

// The table of routes. A test in package gateway compares it with docs/reference/openapi.yaml, and the
// journey in test/layouts checks the scopes.

const (
	oneZone      = gateway.OneZone
	onePlace     = gateway.OnePlace
	catalogCopy  = gateway.CatalogCopy
	allZones     = gateway.AllZones
	coordinators = gateway.Coordinators
	change       = gateway.Change
)

func (m *API) tenant(scope gateway.Scope, pattern string, h gateway.HandlerFunc) {
	m.Gateway.Handle(gateway.ForTenants, scope, pattern, h)
}

func (m *API) operator(scope gateway.Scope, pattern string, h gateway.HandlerFunc) {
	m.Gateway.Handle(gateway.ForOperators, scope, pattern, h)
}

func (m *API) ok(op gateway.Operation) gateway.HandlerFunc {
	return m.Gateway.Respond(http.StatusOK, op)
}

func (m *API) noContent(op gateway.Operation) gateway.HandlerFunc {
	return m.Gateway.Respond(http.StatusNoContent, op)
}

func (m *API) functionRoutes() {
	m.tenant(catalogCopy, "GET /v1/functions", m.ok(m.Functions.list))
	m.tenant(catalogCopy, "GET /v1/functions/{name}", m.ok(m.Functions.get))
	m.tenant(change, "PUT /v1/functions/{name}", m.ok(m.Functions.put))
	m.tenant(change, "DELETE /v1/functions/{name}", m.noContent(m.Functions.delete))
	m.tenant(coordinators, "GET /v1/functions/{name}/versions", m.ok(m.Functions.versions))
	m.tenant(coordinators, "GET /v1/functions/{name}/zones", m.ok(m.Functions.inZones))
	m.tenant(change, "POST /v1/functions/{name}/versions", m.ok(m.Functions.publish))
	m.tenant(change, "DELETE /v1/functions/{name}/versions/{version}", m.noContent(m.Functions.unpublish))
	m.tenant(catalogCopy, "GET /v1/functions/{name}/aliases", m.ok(m.Functions.aliases))
	m.tenant(change, "PUT /v1/functions/{name}/aliases/{alias}", m.ok(m.Functions.putAlias))
	m.tenant(change, "DELETE /v1/functions/{name}/aliases/{alias}", m.noContent(m.Functions.deleteAlias))
	m.tenant(allZones, "GET /v1/functions/{name}/max-running", m.ok(m.Functions.getMaxRunning))
	m.tenant(coordinators, "PUT /v1/functions/{name}/max-running", m.ok(m.Functions.putMaxRunning))
	m.tenant(change, "DELETE /v1/functions/{name}/max-running", m.noContent(m.Functions.deleteMaxRunning))
	m.tenant(change, "PUT /v1/functions/{name}/private", m.ok(m.Functions.setPrivate))
	m.tenant(change, "DELETE /v1/functions/{name}/private", m.ok(m.Functions.setPrivate))
	for _, mark := range setting.Marks {
		m.tenant(change, "PUT /v1/functions/{name}/"+mark.Key, m.noContent(m.Functions.setMark))
		m.tenant(change, "DELETE /v1/functions/{name}/"+mark.Key, m.noContent(m.Functions.setMark))
	}
	m.tenant(coordinators, "GET /v1/edge-zones", m.ok(m.Functions.listEdgeZones))
	m.tenant(catalogCopy, "GET /v1/rollouts", m.ok(m.Functions.rollouts))
	m.tenant(change, "POST /v1/functions/{name}/rollout", m.noContent(m.Functions.stepRollout))
	m.tenant(change, "POST /v1/functions/{name}/restart", m.ok(m.Functions.restart))
	m.tenant(allZones, "GET /v1/applications/{name}/remote-records", m.ok(m.remoteRecords))
}

func (m *API) resourceRoutes() {
	g := m.Gateway
	schedules := &schedules{m.Deps.Schedules, g.Finder, m.admin.zones, g.Limits}
	m.tenant(allZones, "GET /v1/schedules", m.ok(schedules.list))
	m.tenant(allZones, "GET /v1/schedules/{name}", m.ok(schedules.get))
	m.tenant(change, "PUT /v1/schedules/{name}", m.ok(schedules.put))
	m.tenant(change, "DELETE /v1/schedules/{name}", m.noContent(schedules.delete))
	m.tenant(change, "POST /v1/schedules/{name}/pause", m.ok(schedules.setPaused(true)))
	m.tenant(change, "POST /v1/schedules/{name}/resume", m.ok(schedules.setPaused(false)))
	m.tenant(oneZone, "POST /v1/schedules/{name}/run", g.Respond(http.StatusAccepted, g.Limits.AsCall(schedules.run)))

	sources := &sources{m.Deps.Sources, g.Finder, m.admin.zones, g.Limits}
	m.tenant(allZones, "GET /v1/brokers", m.ok(sources.brokers))
	m.tenant(allZones, "GET /v1/sources", m.ok(sources.list))
	m.tenant(allZones, "GET /v1/sources/{name}", m.ok(sources.get))
	m.tenant(coordinators, "PUT /v1/sources/{name}", m.ok(sources.put))
	m.tenant(change, "DELETE /v1/sources/{name}", m.noContent(sources.delete))
	m.tenant(coordinators, "POST /v1/sources/{name}/pause", m.ok(sources.setPaused(true)))
	m.tenant(coordinators, "POST /v1/sources/{name}/resume", m.ok(sources.setPaused(false)))
	m.tenant(oneZone, "POST /v1/sources/{name}/skip", m.ok(sources.skip))

	m.tenant(catalogCopy, "GET /v1/secrets", m.ok(m.Functions.secrets.list))
	m.tenant(coordinators, "PUT /v1/secrets/{name}", m.ok(m.Functions.secrets.put))
	m.tenant(change, "DELETE /v1/secrets/{name}", m.noContent(m.Functions.secrets.delete))

	m.tenant(change, "PUT /v1/functions/{name}/async", m.ok(m.putAsync))
	m.tenant(change, "DELETE /v1/functions/{name}/async", m.noContent(m.deleteAsync))
	m.tenant(oneZone, "GET /v1/queue", m.queueRoute(g.Deps.Admin.Queue))
	m.tenant(oneZone, "DELETE /v1/queue", m.queueRoute(g.Deps.Admin.CancelQueue))
	g.Handle(gateway.ForCallers, oneZone, "GET /v1/groups/{id}", m.ok(m.getGroup))
	g.Handle(gateway.ForCallers, oneZone, "DELETE /v1/groups/{id}", m.ok(m.cancelGroup))
	m.letterRoutes(onePlace, "/v1/dead-letters")
	m.letterRoutes(oneZone, "/v1/zones/{zone}/dead-letters")
}

func (m *API) letterRoutes(scope gateway.Scope, path string) {
	g := m.Gateway
	m.tenant(scope, "GET "+path, m.ok(m.listLetters))
	m.tenant(scope, "GET "+path+"/{id}", m.ok(m.getLetter))
	m.tenant(scope, "GET "+path+"/{id}/payload", m.getLetterPayload)
	m.tenant(scope, "POST "+path+"/{id}/resend", g.Respond(http.StatusAccepted, g.Limits.AsCall(m.resendLetter)))
	m.tenant(scope, "DELETE "+path+"/{id}", m.noContent(m.deleteLetter))
}

func (m *API) viewRoutes() {
	g := m.Gateway
	m.tenant(allZones, "GET /v1/platforms", m.ok(m.admin.zones.platforms))

	m.tenant(allZones, "GET /v1/logs", m.ok(m.admin.searchLogs))
	m.tenant(allZones, "GET /v1/functions/{name}/logs", m.ok(m.admin.logs))
	m.tenant(allZones, "GET /v1/functions/{name}/use", m.ok(m.admin.use))
	m.tenant(allZones, "GET /v1/functions/{name}/routes", m.ok(m.admin.routes))
	m.tenant(oneZone, "GET /v1/functions/{name}/hour", m.ok(m.admin.hour))
	m.tenant(allZones, "GET /v1/functions/{name}/sandboxes", m.ok(m.admin.sandboxes))
	m.tenant(oneZone, "POST /v1/functions/{name}/prewarm", g.Respond(http.StatusAccepted, m.admin.prewarm))
	m.tenant(oneZone, "GET /v1/invocations/{id}/explain", m.ok(m.admin.explain))
	m.tenant(oneZone, "GET /v1/decisions", m.ok(m.admin.decisions))
	m.tenant(oneZone, "GET /v1/timeline", m.ok(m.admin.timeline))
	m.tenant(coordinators, "GET /v1/audit", m.ok(m.admin.audit))
	m.tenant(allZones, "GET /v1/usage", m.ok(m.usageRoute()))
	m.tenant(allZones, "GET /v1/activity", m.ok(m.getActivity))
	m.tenant(allZones, "GET /v1/activity/calls", m.ok(m.listCalls))
}

func (m *API) operatorRoutes() {
	g := m.Gateway
	tokens := &tokenRoutes{g.Auth, g.Finder, g.Deps.Access, m.accounts, g.Deps.HubKey}
	m.operator(catalogCopy, "GET /v1/tokens", m.ok(tokens.list))
	m.operator(coordinators, "POST /v1/tokens", g.Respond(http.StatusCreated, tokens.create))
	m.operator(coordinators, "DELETE /v1/tokens/{id}", m.ok(tokens.revoke))
	issuers := &issuerRoutes{g.Auth, g.Finder, g.Deps.Access, m.accounts}
	m.operator(catalogCopy, "GET /v1/issuers", m.ok(issuers.list))
	m.operator(coordinators, "PUT /v1/issuers/{name}", m.ok(issuers.put))
	m.operator(coordinators, "DELETE /v1/issuers/{name}", m.ok(issuers.remove))
	fleet := &fleetRoutes{g.Finder, g.Deps.Access, g.Deps.Admin, m.accounts}
	m.operator(allZones, "GET /v1/machines", m.ok(fleet.machines))
	m.operator(oneZone, "GET /v1/machines/{node}/certificates", m.ok(m.certificates))
	m.operator(oneZone, "PUT /v1/machines/{node}/certificates", m.ok(m.recorded("machine.renew", m.certificates)))
	m.operator(coordinators, "POST /v1/revocations", m.ok(fleet.revoke))
	m.operator(catalogCopy, "GET /v1/sites", m.ok(fleet.sites))
	m.operator(coordinators, "PUT /v1/sites/{name}", m.ok(fleet.putSite))

	m.operator(oneZone, "GET /v1/nodes", m.ok(m.admin.nodes))
	m.operator(oneZone, "GET /v1/nodes/{node}", m.ok(m.admin.node))
	m.operator(oneZone, "PUT /v1/nodes/{node}/drain", m.ok(m.recorded("node.drain", m.admin.drain)))
	m.operator(oneZone, "DELETE /v1/nodes/{node}/drain", m.ok(m.recorded("node.undrain", m.admin.drain)))
	m.operator(oneZone, "GET /v1/zone", m.ok(ofZone(m.admin, g.Deps.Admin.Zone)))
	m.operator(oneZone, "PUT /v1/zone/drain", m.ok(m.admin.drainZone))
	m.operator(oneZone, "DELETE /v1/zone/drain", m.ok(m.admin.drainZone))
	m.operator(oneZone, "GET /v1/calls", m.ok(m.admin.calls))
	m.operator(oneZone, "GET /v1/model", m.ok(m.admin.model))
	m.operator(allZones, "GET /v1/llm", m.ok(m.admin.llm))
	m.operator(allZones, "GET /v1/zones", m.ok(m.admin.listZones))
	m.operator(coordinators, "DELETE /v1/zones/{zone}", m.ok(m.accounts.forgetZone))
	m.operator(allZones, "GET /v1/reach", m.ok(m.admin.reach))
	m.operator(allZones, "GET /v1/tenants", m.ok(m.accounts.tenants))
	m.operator(catalogCopy, "GET /v1/accounts", m.ok(m.accounts.list))
	m.operator(coordinators, "POST /v1/tenants", g.Respond(http.StatusCreated, m.accounts.create))
	m.operator(catalogCopy, "GET /v1/tenants/{tenant}", m.ok(m.accounts.get))
	m.operator(coordinators, "PATCH /v1/tenants/{tenant}/limits", m.ok(m.accounts.setLimits))
	m.operator(coordinators, "POST /v1/tenants/{tenant}/suspend", m.ok(m.accounts.setState(api.TenantSuspended)))
	m.operator(coordinators, "POST /v1/tenants/{tenant}/resume", m.ok(m.accounts.setState(api.TenantActive)))
	m.operator(coordinators, "DELETE /v1/tenants/{tenant}",
		g.Respond(http.StatusAccepted, m.accounts.setState(api.TenantDeleting)))
	m.operator(oneZone, "GET /v1/doctor", m.ok(m.admin.doctor))
	m.operator(oneZone, "GET /v1/profile/{kind}", m.admin.profile)
	m.operator(oneZone, "POST /v1/policy", m.ok(m.admin.setPolicy))
	m.operator(oneZone, "GET /v1/policy/trial", m.ok(ofZone(m.admin, g.Deps.Admin.Trial)))
	m.operator(oneZone, "POST /v1/policy/trial", g.Respond(http.StatusCreated, m.admin.startTrial))
	m.operator(oneZone, "DELETE /v1/policy/trial", m.ok(ofZone(m.admin, g.Deps.Admin.StopTrial)))
	m.operator(oneZone, "POST /v1/flush", m.ok(m.recorded("zone.flush", ofZone(m.admin, g.Deps.Admin.Flush))))
}
