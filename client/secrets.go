package client

import (
	"context"
	"net/http"
	"net/url"
)

// Secret describes a secret. No request returns its value.
type Secret struct {
	Name string `json:"name"`
	// ModifiedMs is the Unix time at which its value was stored.
	ModifiedMs int64 `json:"modified_ms"`
	// KeyID is the fingerprint of the key that encrypts it.
	KeyID string `json:"key_id"`
	// UsedBy names the functions whose newest version uses it, and older published versions as NAME:VERSION.
	// Sources follow as source/NAME.
	UsedBy []string `json:"used_by"`
	// Warnings, from SetSecret only, name the zones that cannot use the secret, or may still have the previous value.
	Warnings []string `json:"warnings,omitempty"`
}

func secretPath(name string) string { return "/v1/secrets/" + url.PathEscape(name) }

// Secrets lists the tenant's secrets.
func (c *Client) Secrets(ctx context.Context) ([]Secret, error) {
	all, err := get[[]Secret](ctx, c, "/v1/secrets")
	return all, err
}

// SetSecret adds or changes a secret. When it returns, new calls get the value, except in the zones that
// Secret.Warnings names.
func (c *Client) SetSecret(ctx context.Context, name, value string) (Secret, error) {
	return c.setSecret(ctx, secretPath(name), value)
}

// ForceSecret is SetSecret after the cluster's key was lost. It succeeds although the gateway's key decrypts none of
// the stored secrets.
func (c *Client) ForceSecret(ctx context.Context, name, value string) (Secret, error) {
	return c.setSecret(ctx, secretPath(name)+"?force=true", value)
}

func (c *Client) setSecret(ctx context.Context, path, value string) (out Secret, err error) {
	err = c.json(ctx, request{method: http.MethodPut, path: path, body: bytesBody([]byte(value)), idempotent: true}, &out)
	return out, err
}

// DeleteSecret removes a secret. It fails with api.ErrExists while a function or a published version uses it.
func (c *Client) DeleteSecret(ctx context.Context, name string) error {
	return c.json(ctx, request{method: http.MethodDelete, path: secretPath(name)}, nil)
}
