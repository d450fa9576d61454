package manage

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/gateway/internal/idtoken"
)

// issuerRoutes serves /v1/issuers.
type issuerRoutes struct {
	auth     *gateway.Auth
	finder   gateway.Finder
	store    gateway.AccessStore
	accounts *accounts
}

func viewIssuer(r *api.Resource) client.Issuer {
	i := r.Issuer
	return client.Issuer{
		Name: r.Name, Revision: r.Rev,
		URL: i.URL, Audience: i.Audience, Rules: append([]api.ClaimRule{}, i.Rules...),
	}
}

// list serves GET /v1/issuers.
func (s *issuerRoutes) list(*http.Request, gateway.Caller) (any, error) {
	if err := s.finder.Ready(); err != nil {
		return nil, err
	}
	out := []client.Issuer{}
	for _, r := range s.store.Resources(api.KindIssuer, "") {
		if r.Issuer.RemovedMs == 0 {
			out = append(out, viewIssuer(&r))
		}
	}
	return out, nil
}

// put serves PUT /v1/issuers/{name}. An issuer whose keys this gateway cannot fetch is stored with a warning: other
// gateways may reach it.
func (s *issuerRoutes) put(r *http.Request, c gateway.Caller) (any, error) {
	var p client.IssuerSettings
	if err := httpio.ReadJSON(r, &p); err != nil {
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
	keyWarnings := s.auth.IDTokens().Probe(r.Context(), issuer.URL)
	v.Warnings = slices.Concat(warnIfOff(s.auth), IssuerRisks(issuer), keyWarnings)
	return v, nil
}

// IssuerRisks describes the rules of an issuer that probably admit strangers.
func IssuerRisks(i *api.Issuer) []string { return idtoken.Risks(i) }

func (s *issuerRoutes) check(name string, issuer *api.Issuer) error {
	r := api.Resource{Kind: api.KindIssuer, Name: name, Issuer: issuer}
	malformed := errors.Join(r.Validate(), idtoken.CheckIssuer(issuer))
	if err := cmp.Or(malformed, idtoken.CheckRules(issuer), s.finder.Ready()); err != nil {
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
func (s *issuerRoutes) remove(r *http.Request, c gateway.Caller) (any, error) {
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
