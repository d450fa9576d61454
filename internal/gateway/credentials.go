package gateway

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/gateway/internal/idtoken"
)

// catalogCredentials checks the credentials that the catalog defines: tokens, their AWS secrets, and the ID tokens of
// issuers.
type catalogCredentials struct {
	store    AccessStore
	catalog  Catalog
	hubKey   func() (keyring.Ring, error)
	idTokens *idtoken.Verifier
	place    places.Place
}

func newCatalogCredentials(deps Deps) *catalogCredentials {
	return &catalogCredentials{deps.Access, deps.Catalog, deps.HubKey, idtoken.New(deps.Access, deps.Log), deps.Place}
}

// A token is tokenPrefix and 26 characters of base32, with 128 random bits. The prefix is for secret scanners.
const tokenPrefix = "rubato_"

var tokenRE = regexp.MustCompile(`^` + tokenPrefix + `[A-Z2-7]{26,}$`)

// NewToken returns the text of a new token.
func NewToken() string { return tokenPrefix + rand.Text() }

// TokenID returns the ID of a token of the catalog, or false if text does not have the form of one.
func TokenID(text string) (string, bool) {
	hash := sha256.Sum256([]byte(text))
	return api.TokenID(hash[:]), tokenRE.MatchString(text)
}

// ownToken marks the error of a token that is meant for a gateway. It may be valid elsewhere or later, so no public
// function gets it.
type ownToken struct{ error }

func (e ownToken) Unwrap() error { return e.error }

func isOwnToken(err error) bool { return errors.As(err, new(ownToken)) }

// check authenticates a bearer token that is not in the tokens file.
func (c *catalogCredentials) check(ctx context.Context, token string, hash [sha256.Size]byte) (Identity, error) {
	if err := c.catalog.Ready(); err != nil { // also for a known token: the copy may still lack its revocation
		if tokenRE.MatchString(token) || idtoken.IsJWT(token) {
			err = ownToken{err}
		}
		return Identity{}, err
	}
	if r := c.store.Token(hash); r != nil {
		return identityOfToken(r)
	}
	if idtoken.IsJWT(token) {
		return c.checkIDToken(ctx, token, hash)
	}
	err := fmt.Errorf("%w: unknown bearer token", ErrUnauthorized)
	if c.place.Confined() {
		err = fmt.Errorf("%w. A joined site accepts its own tokens, and its tenants' for calling and reading. "+
			"Use others at a gateway of the hub or of a region", err)
	}
	if tokenRE.MatchString(token) {
		err = ownToken{err}
	}
	return Identity{}, err
}

// identityOfToken fails if the token is no longer active.
func identityOfToken(r *api.Resource) (Identity, error) {
	inactive := func(what string, ms int64) error {
		at := time.UnixMilli(ms).UTC().Format(time.RFC3339)
		return ownToken{fmt.Errorf("%w: token %s %s at %s", ErrUnauthorized, r.Name, what, at)}
	}
	t := r.Token
	switch TokenState(t, time.Now()) {
	case TokenRevoked:
		return Identity{}, inactive("was revoked", t.RevokedMs)
	case TokenExpired:
		return Identity{}, inactive("expired", t.ExpiresMs)
	}
	return identityOf(r.Tenant, t.Role, "token "+t.Label+" ("+r.Name+")"), nil
}

// The states of a token.
const (
	TokenActive  = "active"
	TokenExpired = "expired"
	TokenRevoked = "revoked"
)

// TokenState returns the state of a token.
func TokenState(t *api.Token, now time.Time) string {
	switch {
	case t.RevokedMs != 0:
		return TokenRevoked
	case t.ExpiresMs != 0 && now.UnixMilli() >= t.ExpiresMs:
		return TokenExpired
	}
	return TokenActive
}

func (c *catalogCredentials) checkIDToken(ctx context.Context, token string, hash [sha256.Size]byte) (Identity, error) {
	g, err := c.idTokens.Verify(ctx, token, hash)
	switch {
	case err == nil:
		return identityOf(g.Tenant, g.Role, g.Credential), nil
	case errors.Is(err, idtoken.ErrUnknown):
		return Identity{}, fmt.Errorf("%w: %w", ErrUnauthorized, err)
	case errors.Is(err, idtoken.ErrNoRule):
		err = fmt.Errorf("%w: %w", ErrForbidden, err)
	case !errors.Is(err, api.ErrUnavailable):
		err = fmt.Errorf("%w: %w", ErrUnauthorized, err)
	}
	return Identity{}, ownToken{err}
}

// AccessKeyOf returns the access key for a token's AWS secret. It is the token's hash, which is no secret, but cannot
// be guessed.
func AccessKeyOf(t *api.Token) string { return hex.EncodeToString(t.Hash) }

// AWSSecretName is what a token's AWS secret is sealed for. No secret of a function can have such a name.
func AWSSecretName(id string) string { return "token:" + id }

// byAccessKey is Auth.ByAccessKey for a key that is not in the tokens file.
func (c *catalogCredentials) byAccessKey(key string) (string, Identity, error) {
	if err := c.catalog.Ready(); err != nil {
		return "", Identity{}, err
	}
	var r *api.Resource
	if hash, err := hex.DecodeString(key); err == nil && len(hash) == sha256.Size {
		r = c.store.Token([sha256.Size]byte(hash))
	}
	if r == nil || r.Token.AWS == nil {
		return "", Identity{}, fmt.Errorf(`%w: no token has the access key %.128q (from "rubato token create --aws", or `+
			"access_key in the gateway's tokens file)", ErrUnauthorized, key)
	}
	who, err := identityOfToken(r)
	if err != nil {
		return "", Identity{}, err
	}
	ring, err := c.hubKey()
	if err != nil {
		return "", Identity{}, fmt.Errorf("%w: the AWS secret of token %s needs the hub key, but %s", ErrUnauthorized,
			r.Name, strings.TrimPrefix(err.Error(), api.ErrInvalid.Error()+": "))
	}
	secret, err := ring.Open(r.Token.AWS.KeyID, r.Tenant, AWSSecretName(r.Name), r.Token.AWS.Ciphertext)
	if err != nil {
		return "", Identity{}, fmt.Errorf("%w: this gateway's hub key does not decrypt the AWS secret of token %s, which "+
			"needs the key %s: restore that key, or create a new token", ErrUnauthorized, r.Name, r.Token.AWS.KeyID)
	}
	return secret, who, nil
}

// IDTokens returns the verifier of ID tokens.
func (a *Auth) IDTokens() *idtoken.Verifier { return a.catalog.idTokens }
