package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/rubato-faas/rubato/api"
)

// IssuerSettings describe an OpenID Connect provider whose ID tokens the gateways accept as bearer tokens.
type IssuerSettings struct {
	// URL and Audience are what the claims iss and aud must be. No other issuer may have both.
	URL      string `json:"url"`
	Audience string `json:"audience"`
	// Rules are checked in order. A token that matches none is rejected.
	Rules []api.ClaimRule `json:"rules"`
}

// Issuer is a stored issuer.
type Issuer struct {
	Name string `json:"name"`
	IssuerSettings
	// Revision is that of its last change, for Reach.
	Revision uint64 `json:"revision"`
	// Warnings, from SetIssuer only, say why its tokens may not work, and which rules may admit strangers.
	Warnings []string `json:"warnings,omitempty"`
}

func issuerPath(name string) string { return "/v1/issuers/" + url.PathEscape(name) }

// Issuers lists the issuers, sorted by name.
func (c *Client) Issuers(ctx context.Context) ([]Issuer, error) {
	return get[[]Issuer](ctx, c, "/v1/issuers")
}

// SetIssuer adds an issuer, or replaces it with all its rules.
func (c *Client) SetIssuer(ctx context.Context, name string, s IssuerSettings) (out Issuer, err error) {
	err = c.sendJSON(ctx, request{method: http.MethodPut, path: issuerPath(name), idempotent: true}, s, &out)
	return out, err
}

// RemoveIssuer removes an issuer, so that its tokens are rejected. It succeeds if the issuer is removed already.
func (c *Client) RemoveIssuer(ctx context.Context, name string) (out Issuer, err error) {
	err = c.json(ctx, request{method: http.MethodDelete, path: issuerPath(name), idempotent: true}, &out)
	return out, err
}
