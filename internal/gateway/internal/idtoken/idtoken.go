// Package idtoken verifies OpenID Connect ID tokens for the gateway, and maps their claims to a tenant and a role. It
// contacts only the issuers of the catalog, and keeps their keys in memory. It has no login flow. A Verifier is safe
// for concurrent use.
package idtoken

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4/jwt"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/rubato-faas/rubato/api"
)

// Errors of Verify. It also fails with api.ErrUnavailable, and with other errors if the token is invalid.
var (
	ErrUnknown = errors.New("unknown bearer token") // it is not from an issuer of the catalog, or not for its audience
	ErrNoRule  = errors.New("no rule")              // it is valid, but no rule gives it a tenant
)

const (
	// maxTokenBytes and maxAudiences limit a token. A larger one is unknown.
	maxTokenBytes = 16 << 10
	maxAudiences  = 16
	// maxVerified limits the tokens that are remembered, and maxKeySets the URLs whose keys are. The least recently used
	// one is dropped.
	maxVerified = 16384
	maxKeySets  = 1024
	// verifiedMaxAge is how long a token is accepted without another check of its signature.
	verifiedMaxAge = 5 * time.Minute
	// maxSubject limits the subject in Grant.Credential and in errors. The rest is cut off.
	maxSubject = 160
)

// Issuers has the catalog's issuers.
type Issuers interface {
	// Issuer returns nil if there is none. A changed issuer has another pointer in Resource.Issuer.
	Issuer(url, audience string) *api.Resource
}

// Grant is what a token stands for.
type Grant struct {
	Tenant string
	Role   api.Role
	// Credential has the issuer's name and the token's subject, in printable ASCII.
	Credential string
}

// Verifier verifies tokens.
type Verifier struct {
	issuers   Issuers
	log       *slog.Logger
	transport http.RoundTripper
	verified  *lru.Cache[[sha256.Size]byte, *verified]
	keySets   *lru.Cache[string, *keySet] // by the issuer's URL
}

// verified is the result for a valid token.
type verified struct {
	grant  Grant
	err    error // nil or ErrNoRule
	issuer *api.Issuer
	until  time.Time
}

// New returns a verifier that has no keys yet.
func New(issuers Issuers, log *slog.Logger) *Verifier {
	v := &Verifier{
		issuers: issuers, log: log, transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true},
	}
	v.verified, _ = lru.New[[sha256.Size]byte, *verified](maxVerified) // the sizes are positive
	v.keySets, _ = lru.New[string, *keySet](maxKeySets)
	return v
}

// IsJWT reports whether a token has the form of a signed JSON Web Token.
func IsJWT(token string) bool {
	return len(token) <= maxTokenBytes && strings.HasPrefix(token, "e") && strings.Count(token, ".") == 2
}

// Verify returns what a token stands for. hash is its SHA-256. Verify waits for the issuer only if it needs new keys.
func (v *Verifier) Verify(ctx context.Context, token string, hash [sha256.Size]byte) (Grant, error) {
	if known, ok := v.verified.Get(hash); ok && time.Now().Before(known.until) {
		if r := v.issuers.Issuer(known.issuer.URL, known.issuer.Audience); r != nil && r.Issuer == known.issuer {
			return known.grant, known.err
		}
	}
	result, err := v.verify(ctx, token)
	if err != nil {
		return Grant{}, err
	}
	v.verified.Add(hash, result)
	return result.grant, result.err
}

func (v *Verifier) verify(ctx context.Context, token string) (*verified, error) {
	r, err := v.issuerOf(token)
	if err != nil {
		return nil, err
	}
	invalid := func(err error) error { return fmt.Errorf("ID token of issuer %s: %w", r.Name, err) }
	keys, err := v.keysFor(ctx, r, token)
	if errors.Is(err, api.ErrUnavailable) {
		return nil, err
	} else if err != nil {
		return nil, invalid(err)
	}
	config := &oidc.Config{ClientID: r.Issuer.Audience, SupportedSigningAlgs: algorithms}
	id, err := oidc.NewVerifier(r.Issuer.URL, &oidc.StaticKeySet{PublicKeys: keys}, config).Verify(ctx, token)
	if e, ok := errors.AsType[*oidc.TokenExpiredError](err); ok {
		err = fmt.Errorf("it expired at %s", e.Expiry.UTC().Format(time.RFC3339))
	}
	if err != nil {
		return nil, invalid(err)
	}
	var payload json.RawMessage
	if err := id.Claims(&payload); err != nil {
		return nil, invalid(err)
	}
	claims, err := parseClaims(payload)
	if err != nil {
		return nil, invalid(err)
	}
	result := &verified{issuer: r.Issuer, until: time.Now().Add(verifiedMaxAge)}
	if id.Expiry.Before(result.until) {
		result.until = id.Expiry
	}
	switch rule, subject := claims.firstMatch(r.Issuer), printable(id.Subject); {
	case rule == nil:
		result.err = fmt.Errorf("%w of issuer %s matches the ID token of %s", ErrNoRule, r.Name, subject)
	case rule.Disabled:
		result.err = fmt.Errorf("%w of issuer %s accepts the ID token of %s: its tenant %s was deleted", ErrNoRule,
			r.Name, subject, rule.Tenant)
	default:
		result.grant = Grant{rule.Tenant, rule.Role, "oidc " + r.Name + " " + subject}
	}
	return result, nil
}

// issuerOf returns the issuer that a token claims to be from. So a token for another service costs no request and no
// signature check.
func (v *Verifier) issuerOf(token string) (*api.Resource, error) {
	_, rest, _ := strings.Cut(token, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	var claims struct {
		Issuer   string       `json:"iss"`
		Audience jwt.Audience `json:"aud"`
	}
	payload, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || json.Unmarshal(payload, &claims) != nil || len(claims.Audience) > maxAudiences {
		return nil, ErrUnknown
	}
	for _, audience := range claims.Audience {
		if r := v.issuers.Issuer(claims.Issuer, audience); r != nil {
			return r, nil
		}
	}
	return nil, fmt.Errorf(`%w: no issuer has the URL %.200q and the audience %.200q (see "rubato issuer list")`,
		ErrUnknown, claims.Issuer, strings.Join(claims.Audience, " or "))
}

// printable escapes what is not printable ASCII, and cuts the result to maxSubject.
func printable(s string) string {
	quoted := strconv.QuoteToASCII(s)
	if s = quoted[1 : len(quoted)-1]; len(s) > maxSubject {
		return s[:maxSubject] + "..."
	}
	return s
}
