package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway/internal/idtoken"
)

// issuerRoutes serves /v1/issuers.
type issuerRoutes struct {
	auth     *Auth
	finder   Finder
	store    AccessStore
	accounts *accounts
}

// issuerSettings is client.IssuerSettings, which describes the fields.
type issuerSettings struct {
	URL      string          `json:"url"`
	Audience string          `json:"audience"`
	Rules    []api.ClaimRule `json:"rules"`
}

// issuerView is client.Issuer.
type issuerView struct {
	Name string `json:"name"`
	issuerSettings
	Revision uint64   `json:"revision"`
	Warnings []string `json:"warnings,omitempty"`
}

func viewIssuer(r *api.Resource) issuerView {
	i := r.Issuer
	return issuerView{
		Name: r.Name, Revision: r.Rev,
		issuerSettings: issuerSettings{i.URL, i.Audience, append([]api.ClaimRule{}, i.Rules...)},
	}
}

// list serves GET /v1/issuers.
func (s *issuerRoutes) list(*http.Request, Caller) (any, error) {
	if err := s.finder.Ready(); err != nil {
		return nil, err
	}
	out := []issuerView{}
	for _, r := range s.store.Resources(api.KindIssuer, "") {
		if r.Issuer.RemovedMs == 0 {
			out = append(out, viewIssuer(&r))
		}
	}
	return out, nil
}

// put serves PUT /v1/issuers/{name}. An issuer whose keys this gateway cannot fetch is stored with a warning: other
// gateways may reach it.
func (s *issuerRoutes) put(r *http.Request, c Caller) (any, error) {
	var p issuerSettings
	if err := readJSON(r, &p); err != nil {
		return nil, err
	}
	name, issuer := r.PathValue("name"), &api.Issuer{URL: p.URL, Audience: p.Audience, Rules: p.Rules}
	if err := s.check(name, issuer); err != nil {
		return nil, err
	}
	stored, err := s.store.ChangeAccess(r.Context(), api.KindIssuer, "", name, c.RequestID,
		func(r *api.Resource) error {
			r.Issuer = issuer
			return nil
		})
	if err != nil {
		return nil, err
	}
	v := viewIssuer(&stored)
	keyWarnings := s.auth.catalog.idTokens.Probe(r.Context(), issuer.URL)
	v.Warnings = slices.Concat(s.auth.warnIfOff(), IssuerRisks(issuer), keyWarnings)
	return v, nil
}

// IssuerRisks describes the rules of an issuer that probably admit strangers.
func IssuerRisks(i *api.Issuer) []string { return idtoken.Risks(i) }

func (s *issuerRoutes) check(name string, issuer *api.Issuer) error {
	r := api.Resource{Kind: api.KindIssuer, Name: name, Issuer: issuer}
	if err := cmp.Or(errors.Join(r.Validate(), idtoken.CheckIssuer(issuer)), s.finder.Ready()); err != nil {
		return err
	}
	if other := s.store.Issuer(issuer.URL, issuer.Audience); other != nil && other.Name != name {
		return fmt.Errorf("%w: issuer %s has this URL and audience: add the rules there, or use another audience",
			api.ErrExists, other.Name)
	}
	checked := map[string]bool{}
	for _, rule := range issuer.Rules {
		if rule.Disabled || checked[rule.Tenant] {
			continue
		}
		if err := s.accounts.checkGrantee(rule.Tenant); err != nil {
			return err
		}
		checked[rule.Tenant] = true
	}
	return nil
}

// remove serves DELETE /v1/issuers/{name}. A second request changes nothing, and has the same response.
func (s *issuerRoutes) remove(r *http.Request, c Caller) (any, error) {
	name := r.PathValue("name")
	if err := cmp.Or(api.CheckResourceName(api.KindIssuer, name), s.finder.Ready()); err != nil {
		return nil, err
	}
	stored, err := s.store.ChangeAccess(r.Context(), api.KindIssuer, "", name, c.RequestID,
		func(r *api.Resource) error {
			if r.Issuer == nil {
				return fmt.Errorf("%w: no issuer %s", api.ErrNotFound, name)
			}
			r.Issuer.Rules, r.Issuer.RemovedMs = nil, cmp.Or(r.Issuer.RemovedMs, time.Now().UnixMilli())
			return nil
		})
	if err != nil {
		return nil, err
	}
	return viewIssuer(&stored), nil
}
