package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/rubato-faas/rubato/api"
)

// TokenSettings describe a new token.
type TokenSettings struct {
	// Name says who uses it. It need not be unique.
	Name string `json:"name"`
	// Tenant must exist.
	Tenant string   `json:"tenant"`
	Role   api.Role `json:"role"`
	// LifetimeMs is the time until it expires; 0 means never.
	LifetimeMs int64 `json:"lifetime_ms,omitempty"`
	// AWS asks for an access key and a secret key, too.
	AWS bool `json:"aws,omitempty"`
}

// Token describes a token of the catalog. Times are Unix times.
type Token struct {
	ID     string   `json:"id"`
	Name   string   `json:"name"`
	Tenant string   `json:"tenant"`
	Role   api.Role `json:"role"`
	// State is active, expired or revoked.
	State     string `json:"state"`
	CreatedMs int64  `json:"created_ms"`
	ExpiresMs int64  `json:"expires_ms,omitempty"`
	RevokedMs int64  `json:"revoked_ms,omitempty"`
	// AccessKey is for AWS clients. It is not secret.
	AccessKey string `json:"access_key,omitempty"`
	// Revision is that of its last change, for Reach.
	Revision uint64 `json:"revision"`
	// Token is the bearer token, and SecretKey the secret of AccessKey. Only CreateToken returns them.
	Token     string   `json:"token,omitempty"`
	SecretKey string   `json:"secret_key,omitempty"`
	Warnings  []string `json:"warnings,omitempty"`
}

// CreateToken creates a token. Like the other methods for tokens and issuers, it is for operators. If the response is
// lost, a token may exist whose text nobody knows.
func (c *Client) CreateToken(ctx context.Context, s TokenSettings) (out Token, err error) {
	err = c.sendJSON(ctx, request{method: http.MethodPost, path: "/v1/tokens"}, s, &out)
	return out, err
}

// TokenFilter selects tokens. The zero value selects all active ones.
type TokenFilter struct {
	Tenant, Name string
	// All includes those that have expired or are revoked.
	All bool
}

// Tokens lists tokens, sorted by tenant and ID. Those of tokens files are not among them.
func (c *Client) Tokens(ctx context.Context, f TokenFilter) ([]Token, error) {
	q := url.Values{"tenant": {f.Tenant}, "name": {f.Name}, "all": {strconv.FormatBool(f.All)}, "limit": {"10000"}}
	all := []Token{}
	for {
		var page struct {
			Tokens []Token `json:"tokens"`
			Next   string  `json:"next"`
		}
		if err := c.get(ctx, "/v1/tokens?"+q.Encode(), &page); err != nil {
			return nil, err
		}
		if all = append(all, page.Tokens...); page.Next == "" {
			return all, nil
		}
		q.Set("after", page.Next)
	}
}

// RevokeToken revokes the token with an ID, for good. It succeeds if the token is revoked already. Other gateways
// accept the token until the change reaches them: see Reach.
func (c *Client) RevokeToken(ctx context.Context, id string) (out Token, err error) {
	r := request{method: http.MethodDelete, path: "/v1/tokens/" + url.PathEscape(id), idempotent: true}
	err = c.json(ctx, r, &out)
	return out, err
}
