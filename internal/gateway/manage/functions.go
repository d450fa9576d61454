package manage

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Deployer changes functions, their versions and their aliases. Its methods return when Catalog has the change.
type Deployer interface {
	// DeployIf adds a version. Unless they are nil, it sets the concurrency limit in the same change, and checks p.
	DeployIf(ctx context.Context, fn api.Function, limit *int, p *api.Precondition, requestID string) (uint64, error)
	DeleteIf(ctx context.Context, tenant, name string, p *api.Precondition, requestID string) error
	// Publish keeps a version; 0 means the newest one. Unpublish releases it. It fails if an alias uses the version.
	Publish(ctx context.Context, tenant, name string, version uint64, requestID string) (uint64, error)
	Unpublish(ctx context.Context, tenant, name string, version uint64, requestID string) error
	// PutAliasIf adds or changes an alias, and publishes its versions. DeleteAliasIf leaves them published.
	PutAliasIf(ctx context.Context, tenant, name string, a api.Alias, p *api.Precondition, requestID string) error
	DeleteAliasIf(ctx context.Context, tenant, name, alias string, p *api.Precondition, requestID string) error
}

// Functions deploys, lists and deletes functions, their versions and their aliases.
type Functions struct {
	deployer   Deployer
	limiter    Limiter
	controller Controller
	finder     gateway.Finder
	store      objectstore.Store // has the artifacts
	zones      zones
	limits     *gateway.TenantLimits
	secrets    *secrets
	url        func(r *http.Request, name, qualifier, tenant string) string
	log        *slog.Logger
	checking   chan struct{} // has a token for each running checkContent
}

func (s *Functions) get(r *http.Request, c gateway.Caller) (any, error) {
	f, err := s.finder.FindAny(c.Tenant, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	f.Env = c.VisibleEnv(f.Env)
	return s.viewWithURLs(r, &f), nil
}

// viewWithURLs describes the newest version of a function to the sender of r.
func (s *Functions) viewWithURLs(r *http.Request, f *api.Function) functionView {
	v := view(f)
	if f.IsModel() {
		return v
	}
	v.URL, v.AliasURLs = s.url(r, f.Name, "", f.Tenant), map[string]string{}
	known := s.finder.Published(f.ID())
	v.Controls = known.Controls
	for _, a := range known.Aliases {
		v.AliasURLs[a.Name] = s.url(r, f.Name, a.Name, f.Tenant)
	}
	return v
}

// versions serves GET /v1/functions/{name}/versions: the last versions and the published ones, oldest first. The last
// one is the current one.
func (s *Functions) versions(r *http.Request, c gateway.Caller) (any, error) {
	known, err := s.zones.admin.History(r.Context(), c.Tenant+"/"+r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	if len(known) == 0 {
		return nil, fmt.Errorf("%w: no function %q of tenant %s", api.ErrNotFound, r.PathValue("name"), c.Tenant)
	}
	out := make([]functionView, 0, len(known))
	published := s.finder.Published(c.Tenant + "/" + r.PathValue("name"))
	for i := range known {
		v := view(&known[i])
		v.Env = c.VisibleEnv(v.Env)
		if v.Secrets == nil && len(known[len(known)-1].Secrets) > 0 {
			v.Secrets = map[string]string{} // so that a rollback can send it back, see checkKnowsSecrets
		}
		if v.Published = published.Has(v.Version); v.Published {
			v.URL = s.url(r, v.Name, strconv.FormatUint(v.Version, 10), v.Tenant)
		}
		out = append(out, v)
	}
	return out, nil
}

// delete also removes a model that no server has any more.
func (s *Functions) delete(r *http.Request, c gateway.Caller) (any, error) {
	ch, err := readChange(r, c)
	if err != nil {
		return nil, err
	}
	if f, _ := s.finder.Function(c.Tenant + "/" + r.PathValue("name")); f.IsModel() {
		if err := s.zones.checkUnused(r.Context(), &f); err != nil {
			return nil, err
		}
	}
	var p *api.Precondition
	if ch.want != nil {
		p = &api.Precondition{Version: *ch.want}
	}
	return nil, s.deployer.DeleteIf(r.Context(), c.Tenant, r.PathValue("name"), p, ch.id)
}

// publish serves POST /v1/functions/{name}/versions {"version": 3}. Without a body it publishes the newest version.
func (s *Functions) publish(r *http.Request, c gateway.Caller) (any, error) {
	var p struct {
		Version uint64 `json:"version"`
	}
	if r.ContentLength != 0 {
		if err := httpio.ReadJSON(r, &p); err != nil {
			return nil, err
		}
	}
	f, id, err := s.findForUpdate(r, c)
	if err != nil {
		return nil, err
	}
	version, err := s.deployer.Publish(r.Context(), f.Tenant, f.Name, p.Version, id)
	return map[string]any{"name": f.Name, "version": version}, err
}

// unpublish serves DELETE /v1/functions/{name}/versions/{version}.
func (s *Functions) unpublish(r *http.Request, c gateway.Caller) (any, error) {
	version, ok := api.ParseVersion(r.PathValue("version"))
	if !ok {
		return nil, fmt.Errorf("%w: version %.80q: want a number", api.ErrInvalid, r.PathValue("version"))
	}
	f, id, err := s.findForUpdate(r, c)
	if err != nil {
		return nil, err
	}
	return nil, s.deployer.Unpublish(r.Context(), f.Tenant, f.Name, version, id)
}

// aliases serves GET /v1/functions/{name}/aliases.
func (s *Functions) aliases(r *http.Request, c gateway.Caller) (any, error) {
	f, err := s.finder.FindAny(c.Tenant, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	return append([]api.Alias{}, s.finder.Published(f.ID()).Aliases...), nil
}

// putAlias serves PUT /v1/functions/{name}/aliases/{alias}. If-Match names the version of the alias.
func (s *Functions) putAlias(r *http.Request, c gateway.Caller) (any, error) {
	ch, err := readChange(r, c)
	if err != nil {
		return nil, err
	}
	var a api.Alias
	if err := ch.decode(&a); err != nil {
		return nil, err
	}
	a.Name = r.PathValue("alias")
	if err := a.Validate(); err != nil {
		return nil, err
	}
	f, err := s.finder.Find(c.Tenant, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	return a, s.deployer.PutAliasIf(r.Context(), f.Tenant, f.Name, a, s.aliasPrecondition(ch, &f), ch.id)
}

// aliasPrecondition returns that of a request that changes an alias of f, or nil.
func (s *Functions) aliasPrecondition(ch *changeRequest, f *api.Function) *api.Precondition {
	if ch.want == nil {
		return nil
	}
	return ch.basedOn(api.Precondition{Alias: s.expectedAlias(f, ch.PathValue("alias"), *ch.want)})
}

// expectedAlias returns what an alias must be if it names a version, or nil for 0.
func (s *Functions) expectedAlias(f *api.Function, name string, version uint64) *api.Alias {
	if version == 0 {
		return nil
	}
	for _, a := range s.finder.Published(f.ID()).Aliases {
		if a.Name == name && a.Version == version {
			return &a
		}
	}
	return &api.Alias{Name: name, Version: version} // the catalog decides, since it may be ahead of this gateway
}

// deleteAlias serves DELETE /v1/functions/{name}/aliases/{alias}.
func (s *Functions) deleteAlias(r *http.Request, c gateway.Caller) (any, error) {
	f, err := s.finder.Find(c.Tenant, r.PathValue("name"))
	if err != nil {
		return nil, err
	}
	ch, err := readChange(r, c)
	if err != nil {
		return nil, err
	}
	p := s.aliasPrecondition(ch, &f)
	return nil, s.deployer.DeleteAliasIf(r.Context(), f.Tenant, f.Name, r.PathValue("alias"), p, ch.id)
}

// findForUpdate finds the function that a request changes, and what makes the change safe to retry.
func (s *Functions) findForUpdate(r *http.Request, c gateway.Caller) (f api.Function, id string, err error) {
	if f, err = s.finder.Find(c.Tenant, r.PathValue("name")); err != nil {
		return f, "", err
	}
	id, err = gateway.ChangeID(r, c)
	return f, id, err
}

// inZones serves GET /v1/functions/{name}/zones.
func (s *Functions) inZones(r *http.Request, c gateway.Caller) (any, error) {
	return s.zones.admin.FunctionZones(r.Context(), c.Tenant, r.PathValue("name"), s.limits.Of(c.Tenant))
}
