package gateway

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// identityOf returns the identity of a role. A role that this release does not know can only call.
func identityOf(tenant string, role api.Role, credential string) Identity {
	id := Identity{Tenant: tenant, Credential: credential}
	switch role {
	case api.RoleOperator:
		id.Operator = true
	case api.RoleDeploy:
	case api.RoleRead:
		id.ReadOnly = true
	case api.RoleMonitor:
		id.Monitor = true
	default:
		id.CallOnly = true
	}
	return id
}

// monitorRoutes show the cluster's state, and nothing of a tenant's code, data, calls or credentials.
var monitorRoutes = []string{
	"GET /v1/identity", "GET /v1/metrics", "GET /v1/nodes", "GET /v1/nodes/{node}", "GET /v1/zone", "GET /v1/zones",
	"GET /v1/machines", "GET /v1/doctor",
}

// authorize rejects a request that the caller's role does not allow.
func (id *Identity) authorize(r *http.Request, p *Protocol) error {
	if id.Monitor {
		if slices.Contains(monitorRoutes, r.Pattern) {
			return nil
		}
		return fmt.Errorf("%w: this token has the role monitor, so it cannot use %s %s", ErrForbidden, r.Method, r.URL.Path)
	}
	if !p.Calls {
		if err := id.checkRole(r); err != nil {
			return err
		}
	}
	if p.operatorOnly && !id.Operator {
		return fmt.Errorf("%w: only operators can use %s %s", ErrForbidden, r.Method, r.URL.Path)
	}
	return nil
}

// checkRole rejects a request that the caller's role does not allow. It is for routes without Protocol.Calls.
func (id *Identity) checkRole(r *http.Request) error {
	switch {
	case id.CallOnly:
		return fmt.Errorf("%w: this token can only call functions and models, so it cannot use %s %s",
			ErrForbidden, r.Method, r.URL.Path)
	case id.ReadOnly && r.Method != http.MethodGet && r.Method != http.MethodHead:
		return fmt.Errorf("%w: this token has the role read, so it cannot use %s %s", ErrForbidden, r.Method, r.URL.Path)
	}
	return nil
}

// VisibleEnv returns a function's variables as the caller may see them. Readers get only the names, because a value may
// be a password, or a token with a higher role.
func (id *Identity) VisibleEnv(env map[string]string) map[string]string {
	if !id.ReadOnly || len(env) == 0 {
		return env
	}
	masked := make(map[string]string, len(env))
	for name := range env {
		masked[name] = "***"
	}
	return masked
}
