package gateway

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/hosts"
)

// Errors of authentication and authorization.
var (
	ErrUnauthorized = errors.New("unauthorized") // the credential is missing or wrong
	ErrForbidden    = errors.New("forbidden")    // the caller may not do this
)

// Identity is what a credential stands for.
type Identity struct {
	Tenant   string `json:"tenant"`
	Operator bool   `json:"operator"`
	CallOnly bool   `json:"call_only"`
	ReadOnly bool   `json:"read_only,omitempty"`
	Monitor  bool   `json:"monitor,omitempty"`
	// Credential names what has authenticated the caller, for the audit log. It is no secret.
	Credential string `json:"-"`
	// Acting is set for an operator who acts as the tenant.
	Acting bool `json:"-"`
	// Depth is api.Invocation.Depth of its calls: 0 unless the caller is a function.
	Depth int `json:"-"`
	// Parent is api.Invocation.Parent of its calls.
	Parent *api.Parent `json:"-"`
}

// Values of Identity.Credential for callers without one.
const (
	authOff   = "no token (auth off)"
	anonymous = "anonymous"
)

func getIdentity(_ *http.Request, c Caller) (any, error) { return c.Identity, nil }

// Auth checks credentials.
type Auth struct {
	off      bool
	loopback bool     // see Deps
	hosts    []string // see Config
	names    *hostNames
	file     *tokensFile
	current  atomic.Pointer[tokenSet] // use valid
	catalog  *catalogCredentials
}

// tokenSet has the file's tokens at one time. It stores and looks up tokens by their hash, so that the time of a
// lookup reveals nothing about a token.
type tokenSet struct {
	tokens map[[sha256.Size]byte]Identity
	keys   map[string]Token // by access key, which is not secret
}

// newAuth reads the tokens file and validates the configuration.
func newAuth(cfg Config, deps Deps, names *hostNames) (*Auth, error) {
	tokens, text, err := cfg.tokens()
	if err != nil {
		return nil, err
	}
	a := &Auth{
		off: cfg.Auth == "off", loopback: deps.Loopback, hosts: cfg.Hosts, names: names,
		file: &tokensFile{cfg: cfg, log: deps.Log, used: text}, catalog: newCatalogCredentials(deps),
	}
	cfg.Tokens, cfg.TokensFile = slices.Concat(cfg.Tokens, tokens), ""
	a.current.Store(newTokenSet(cfg.Tokens))
	return a, cfg.Validate()
}

// valid returns the current tokens.
func (a *Auth) valid() *tokenSet {
	if list, ok := a.file.changed(time.Now()); ok {
		a.current.Store(newTokenSet(list))
	}
	return a.current.Load()
}

func newTokenSet(tokens []Token) *tokenSet {
	c := &tokenSet{tokens: map[[sha256.Size]byte]Identity{}, keys: map[string]Token{}}
	for _, t := range tokens {
		if t.AccessKey != "" {
			c.keys[t.AccessKey] = t
		}
		c.tokens[sha256.Sum256([]byte(t.Token))] = t.Identity()
	}
	return c
}

// hasFileToken reports whether the configuration or the tokens file has a token of a tenant.
func (a *Auth) hasFileToken(tenant string) bool {
	for _, id := range a.valid().tokens {
		if id.Tenant == tenant {
			return true
		}
	}
	return false
}

// Off reports whether callers need no credential.
func (a *Auth) Off() bool { return a.off }

// ByAccessKey returns the secret of an access key, and what a signature with it stands for.
func (a *Auth) ByAccessKey(key string) (secret string, _ Identity, _ error) {
	if t, ok := a.valid().keys[key]; ok {
		id, err := a.checkFileToken(t.Identity())
		return t.Token, id, err
	}
	return a.catalog.byAccessKey(key)
}

// Check authenticates a request by its bearer token, or with auth off by X-Tenant.
// A function's request needs neither.
func (a *Auth) Check(r *http.Request) (Identity, error) {
	if c := nestedOf(r); c != nil {
		return c.Identity, nil
	}
	if a.off {
		tenant := cmp.Or(r.Header.Get("X-Tenant"), "default")
		if err := api.CheckName("tenant", tenant); err != nil {
			return Identity{}, fmt.Errorf("header X-Tenant: %w", err)
		}
		return Identity{Tenant: tenant, Operator: true, Credential: authOff}, nil
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	// RFC 9110: the scheme is not case-sensitive
	if token = strings.TrimLeft(token, " "); !strings.EqualFold(scheme, "Bearer") || token == "" {
		return Identity{}, fmt.Errorf("%w: want the header Authorization: Bearer TOKEN", ErrUnauthorized)
	}
	return a.checkToken(r.Context(), token)
}

func (a *Auth) checkToken(ctx context.Context, token string) (Identity, error) {
	hash := sha256.Sum256([]byte(token))
	if id, ok := a.valid().tokens[hash]; ok {
		return a.checkFileToken(id)
	}
	return a.catalog.check(ctx, token, hash)
}

// Web pages: with auth off, every caller has full access, and browsers send the requests of any page
// to loopback, too. With tokens no check is needed, since browsers add none by themselves.

// crossOrigin rejects requests that may change something and come from pages of another origin.
var crossOrigin = http.NewCrossOriginProtection()

// checkOrigin rejects requests of other origins. Pages may call function URLs, and read the responses that the function
// allows (CORS). A page whose name resolves to the gateway (DNS rebinding) could read everything, so it is rejected.
func (a *Auth) checkOrigin(r *http.Request, cors *api.HTTP) error {
	if !a.off || nestedOf(r) != nil || a.names.has(r.Host) { // a function's host name has no API
		return nil
	}
	if a.loopback && !hosts.Local(r.Host, a.hosts) {
		return fmt.Errorf("%w: this gateway requires no token, and %.100q in the header Host may be the name of a web "+
			"page. Use localhost or an IP address, or add the name to the setting gateway.hosts (for rubato up: --hosts)",
			ErrForbidden, r.Host)
	}
	if isFunctionURL(r) || allows(cors, r.Header.Get("Origin")) {
		return nil
	}
	if err := crossOrigin.Check(r); err != nil {
		return fmt.Errorf("%w: this gateway requires no token, and a web page of another origin (%.100q) sent the "+
			"request. Such pages can only call functions, at %sNAME", ErrForbidden, r.Header.Get("Origin"), syncPrefix)
	}
	return nil
}
