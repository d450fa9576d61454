package gateway

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// ModelsConfig sets who owns and who may call the models of attached servers.
type ModelsConfig struct {
	// Tenant owns the functions of the models. Zones share their models if it is the same.
	Tenant string `koanf:"tenant" doc:"tenant that owns the models of attached servers; equal in all zones"`
	// Callers are further tenants that may list and call the models. Their calls count against their own limits.
	Callers []string `koanf:"callers" doc:"other tenants that may call the models, or \"*\" for all"`
	// Origins are those of web pages that may list and call the models. They still need a token, unless auth is off.
	Origins []string `koanf:"origins" doc:"origins of web pages that may call the models (CORS), or \"*\" for all"`
}

// Validate reports all errors at once.
func (c ModelsConfig) Validate() error {
	var v api.Validator
	v.Add(api.CheckName("models.tenant", c.Tenant))
	for _, tenant := range c.Callers {
		if tenant != "*" {
			v.Add(api.CheckName("models.callers: tenant", tenant))
		}
	}
	for _, origin := range c.Origins {
		v.Require(api.IsOrigin(origin),
			"models.origins: %.100q: want one like https://chat.example.org, without a path, or *", origin)
	}
	return v.Err()
}

// preflightSeconds is how long browsers may cache a preflight of the model routes.
const preflightSeconds = 600

func (c ModelsConfig) cors() *api.HTTP {
	return &api.HTTP{Origins: c.Origins, Exposed: []string{"Retry-After", "X-Request-Id"}, MaxAgeSeconds: preflightSeconds}
}

func (c ModelsConfig) allows(tenant string) bool {
	return tenant == c.Tenant || slices.Contains(c.Callers, tenant) || slices.Contains(c.Callers, "*")
}

// How long a call waits for the deployment of a model that a server has just reported.
const (
	discoveryTimeout      = 2 * time.Second
	discoveryPollInterval = 10 * time.Millisecond
)

// models finds the models of attached servers.
type models struct {
	ModelsConfig
	finder Finder
	zone   string
	admin  *admin.Client
}

// modelView is a model in OpenAI's API.
type modelView struct {
	ID      string `json:"id"`
	Object  string `json:"object"`
	Created int64  `json:"created"` // Unix time of its discovery
	OwnedBy string `json:"owned_by"`
	// The context length, under the two names that clients read.
	Context     int `json:"context_length,omitempty"`
	MaxModelLen int `json:"max_model_len,omitempty"`
}

type modelList struct {
	Object string      `json:"object"`
	Data   []modelView `json:"data"`
}

// list serves GET /v1/models.
func (m *models) list(r *http.Request, c Caller) (any, error) {
	out := modelList{Object: "list", Data: []modelView{}}
	if !m.allows(c.Tenant) {
		return out, nil
	}
	live, err := m.admin.LiveModels(r.Context(), m.zone, true)
	for _, model := range live.Models {
		out.Data = append(out.Data, m.view(model))
	}
	return out, err
}

// get serves GET /v1/models/{model}.
func (m *models) get(r *http.Request, c Caller) (any, error) {
	model, err := m.live(r.Context(), c.Tenant, r.PathValue("model"))
	return m.view(model), err
}

func (m *models) view(model admin.LiveModel) modelView {
	f, _ := m.deployed(model.ID)
	return modelView{model.ID, "model", f.ModifiedMs / 1000, m.Tenant, model.Context, model.Context}
}

// live finds a model that a server in service has.
func (m *models) live(ctx context.Context, tenant, name string) (admin.LiveModel, error) {
	if m.allows(tenant) {
		live, err := m.admin.LiveModels(ctx, m.zone, true)
		if err != nil {
			return admin.LiveModel{}, err
		}
		if model := live.Find(name); model != nil {
			return *model, nil
		}
	}
	return admin.LiveModel{}, fmt.Errorf("%w: model %.256q does not exist, or tenant %s may not call it "+
		"(GET /v1/models lists the models)", errNoModel, name, tenant)
}

// errNoModel has a code of its own in OpenAI's API.
var errNoModel = fmt.Errorf("%w", api.ErrNotFound)

func (m *models) deployed(name string) (api.Function, bool) {
	f, ok := m.finder.Function(m.Tenant + "/" + api.ModelFunction(name))
	return f, ok && f.IsModel() && api.CanonicalModel(f.Model) == api.CanonicalModel(name)
}

// function finds the function of a model that a tenant calls. Only unknown names cost a query to the leader.
func (m *models) function(ctx context.Context, tenant, name string) (api.Function, error) {
	if err := m.finder.Ready(); err != nil {
		return api.Function{}, err
	}
	if f, ok := m.deployed(name); ok && m.allows(tenant) {
		return f, nil
	}
	model, err := m.live(ctx, tenant, name)
	if err != nil {
		return api.Function{}, err
	}
	if model.Problem == "" {
		ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
		defer cancel()
		for range tasks.Poll(ctx, discoveryPollInterval) {
			if f, ok := m.deployed(name); ok {
				return f, nil
			}
		}
		model.Problem = "the coordinators have not stored it yet"
	}
	return api.Function{}, fmt.Errorf("%w: a server has the model %q, but it cannot be called yet: %s",
		api.ErrUnavailable, name, model.Problem)
}

// RejectModel rejects a request that treats a model like other functions.
func RejectModel(f *api.Function) error {
	return fmt.Errorf("%w: function %s is the model %q of attached servers: it cannot be changed or invoked by this "+
		"name. Call it with POST /v1/chat/completions, or another route for models", api.ErrInvalid, f.Name, f.Model)
}

// FindModel returns the function of a model, if it is deployed and the caller may use it.
func (g *Gateway) FindModel(c Caller, name string) (api.Function, bool) {
	f, ok := g.llm.models.deployed(name)
	return f, ok && (c.Operator || g.llm.models.allows(c.Tenant))
}
