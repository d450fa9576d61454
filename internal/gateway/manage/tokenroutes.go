package manage

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// tokenRoutes serves /v1/tokens.
type tokenRoutes struct {
	auth     *gateway.Auth
	finder   gateway.Finder
	store    gateway.AccessStore
	accounts *accounts
	hubKey   func() (keyring.Ring, error)
}

// maxTokenLifetime keeps the expiry in range. A longer lifetime is rejected.
const maxTokenLifetime = 100 * 365 * 24 * time.Hour

var tokenIDRE = regexp.MustCompile(`^[0-9a-f]{16}$`)

// IsTokenID reports whether s has the form of a token's ID. No token has such a name.
func IsTokenID(s string) bool { return tokenIDRE.MatchString(s) }

func validateToken(s *client.TokenSettings) error {
	var v api.Validator
	v.Add(api.CheckResourceName(api.KindToken, s.Name), api.CheckName("tenant", s.Tenant), s.Role.Validate())
	_, isToken := gateway.TokenID(s.Name)
	v.Require(!IsTokenID(s.Name) && !isToken, "the name looks like a token or its ID: want one like ci")
	v.Require(s.LifetimeMs >= 0 && s.LifetimeMs <= maxTokenLifetime.Milliseconds(),
		"lifetime_ms %d: want at most 100 years, or 0 for no expiry", s.LifetimeMs)
	return v.Err()
}

func viewToken(r *api.Resource, now time.Time) client.Token {
	t := r.Token
	v := client.Token{
		ID: r.Name, Name: t.Label, Tenant: r.Tenant, Role: t.Role, State: gateway.TokenState(t, now), CreatedMs: t.CreatedMs,
		ExpiresMs: t.ExpiresMs, RevokedMs: t.RevokedMs, Revision: r.Rev,
	}
	if t.AWS != nil {
		v.AccessKey = gateway.AccessKeyOf(t)
	}
	return v
}

// create serves POST /v1/tokens. Only this response has the token and the AWS secret.
func (s *tokenRoutes) create(r *http.Request, c gateway.Caller) (any, error) {
	var p client.TokenSettings
	if err := httpio.ReadJSON(r, &p); err != nil {
		return nil, err
	}
	if err := validateToken(&p); err != nil {
		return nil, err
	}
	if err := s.accounts.checkGrantee(p.Tenant); err != nil {
		return nil, err
	}
	now, text, secret := time.Now(), gateway.NewToken(), ""
	hash := sha256.Sum256([]byte(text))
	id, t := api.TokenID(hash[:]), &api.Token{Label: p.Name, Role: p.Role, Hash: hash[:], CreatedMs: now.UnixMilli()}
	if p.LifetimeMs > 0 {
		t.ExpiresMs = t.CreatedMs + p.LifetimeMs
	}
	if p.AWS {
		ring, err := s.hubKey()
		if err != nil {
			return nil, err
		}
		secret = rand.Text() + rand.Text()
		t.AWS = &api.Secret{KeyID: ring[0].ID, Ciphertext: ring[0].Seal(p.Tenant, gateway.AWSSecretName(id), secret)}
	}
	// Not the Idempotency-Key: the token of an earlier attempt cannot be shown again.
	stored, err := s.store.ChangeAccess(r.Context(), api.KindToken, p.Tenant, id, c.RequestID,
		func(r *api.Resource) error {
			if r.Token != nil && !slices.Equal(r.Token.Hash, t.Hash) {
				return fmt.Errorf("%w: token %s: try again", api.ErrExists, id)
			}
			r.Token = t
			return nil
		})
	if err != nil {
		return nil, err
	}
	v := viewToken(&stored, now)
	v.Token, v.SecretKey, v.Warnings = text, secret, warnIfOff(s.auth)
	return v, nil
}

// warnIfOff returns the warnings for a change of credentials.
func warnIfOff(a *gateway.Auth) []string {
	if a.Off() {
		return []string{"this gateway checks no tokens (gateway.auth is off): every caller has full access"}
	}
	return nil
}

// checkGrantee fails unless a tenant can get a credential. So a misspelled name does not become a tenant.
func (a *accounts) checkGrantee(tenant string) error {
	account, err := a.auth.FindAccount(tenant)
	if err != nil {
		return err
	}
	return gateway.CheckNotDeleted(tenant, account)
}

// Tokens in a page: by default, and at most.
const (
	defaultTokens = 1000
	maxTokens     = 10_000
)

// tokenPage is one page of tokens. Next is the value of after for the next page, "" on the last one.
type tokenPage struct {
	Tokens []client.Token `json:"tokens"`
	Next   string         `json:"next,omitempty"`
}

// list serves GET /v1/tokens.
func (s *tokenRoutes) list(r *http.Request, _ gateway.Caller) (any, error) {
	q := r.URL.Query()
	tenant, name, after := q.Get("tenant"), q.Get("name"), q.Get("after")
	limit, limitErr := httpio.CountParam(r, "limit", defaultTokens, maxTokens)
	all, err := httpio.BoolParam(r, "all")
	if tenant != "" {
		err = errors.Join(err, api.CheckName("tenant", tenant))
	}
	if err := cmp.Or(errors.Join(limitErr, err), s.finder.Ready()); err != nil {
		return nil, err
	}
	page, now, last := tokenPage{Tokens: []client.Token{}}, time.Now(), ""
	for _, t := range s.store.Resources(api.KindToken, tenant) {
		position := t.Tenant + "/" + t.Name // in the order of the list
		active := gateway.TokenState(t.Token, now) == gateway.TokenActive
		if position <= after || name != "" && t.Token.Label != name || !all && !active {
			continue
		}
		if len(page.Tokens) == limit {
			page.Next = last
			break
		}
		page.Tokens, last = append(page.Tokens, viewToken(&t, now)), position
	}
	return page, nil
}

// revoke serves DELETE /v1/tokens/{id}. A second request changes nothing, and has the same response.
func (s *tokenRoutes) revoke(r *http.Request, c gateway.Caller) (any, error) {
	id, now := r.PathValue("id"), time.Now()
	if !IsTokenID(id) { // not quoted, since it may be the token
		return nil, fmt.Errorf("%w: want the ID of a token, 16 hexadecimal digits", api.ErrInvalid)
	}
	if err := s.finder.Ready(); err != nil {
		return nil, err
	}
	token := s.store.TokenByID(id)
	missing := fmt.Errorf("%w: no token %s", api.ErrNotFound, id)
	if token == nil {
		return nil, missing
	}
	stored, err := s.store.ChangeAccess(r.Context(), api.KindToken, token.Tenant, id, c.RequestID,
		func(r *api.Resource) error {
			if r.Token == nil {
				return missing
			}
			r.Token.RevokedMs = cmp.Or(r.Token.RevokedMs, now.UnixMilli())
			return nil
		})
	if err != nil {
		return nil, err
	}
	v := viewToken(&stored, now)
	v.Warnings = warnIfOff(s.auth)
	return v, nil
}
