package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/rubato-faas/rubato/api"
)

// Machines lists the coordinators and schedulers that report, and with nodes also the live nodes.
func (c *Client) Machines(ctx context.Context, nodes bool) ([]api.Machine, error) {
	return get[[]api.Machine](ctx, c, "/v1/machines?nodes="+strconv.FormatBool(nodes))
}

// Revoke locks NATS users out for good. It returns the revision to compare with api.Credentials.Enforced.
func (c *Client) Revoke(ctx context.Context, r api.Revocation) (revision uint64, err error) {
	var out struct{ Revision uint64 }
	err = c.sendJSON(ctx, request{method: http.MethodPost, path: "/v1/revocations", idempotent: true}, r, &out)
	return out.Revision, err
}

// Sites returns the joined sites by name, also the revoked ones.
func (c *Client) Sites(ctx context.Context) (map[string]api.Site, error) {
	return get[map[string]api.Site](ctx, c, "/v1/sites")
}

// SetSite adds a joined site, or replaces its zones and tenants. The site erases the data of tenants that it loses.
func (c *Client) SetSite(ctx context.Context, name string, s api.Site) (out api.Site, err error) {
	path := "/v1/sites/" + url.PathEscape(name)
	err = c.sendJSON(ctx, request{method: http.MethodPut, path: path, idempotent: true}, s, &out)
	return out, err
}

// EdgeZones returns the zones at edge sites that may run the tenant's functions.
func (c *Client) EdgeZones(ctx context.Context) ([]string, error) {
	return get[[]string](ctx, c, "/v1/edge-zones")
}

func certificatesPath(zone, machine string) string {
	return "/v1/machines/" + url.PathEscape(machine) + "/certificates?zone=" + url.QueryEscape(zone)
}

// Certificates returns those that a machine of a joined site uses.
func (c *Client) Certificates(ctx context.Context, zone, machine string) (api.Certificates, error) {
	return get[api.Certificates](ctx, c, certificatesPath(zone, machine))
}

// RenewCertificates gives such a machine certificates for its present keys and names that expire later.
func (c *Client) RenewCertificates(ctx context.Context, zone, machine string, renewed api.Certificates) error {
	r := request{method: http.MethodPut, path: certificatesPath(zone, machine), idempotent: true}
	return c.sendJSON(ctx, r, renewed, nil)
}

// FunctionZones says which version of a function runs in each zone.
func (c *Client) FunctionZones(ctx context.Context, name string) (out api.FunctionZones, err error) {
	err = c.get(ctx, "/v1/functions/"+url.PathEscape(name)+"/zones", &out)
	return out, err
}

// Rollouts lists the tenant's rollouts in progress, without their zones. FunctionZones has those.
func (c *Client) Rollouts(ctx context.Context) ([]api.Rollout, error) {
	return get[[]api.Rollout](ctx, c, "/v1/rollouts")
}

// StepRollout widens, finishes or aborts a function's rollout. The cluster never does that by itself.
func (c *Client) StepRollout(ctx context.Context, name string, step api.RolloutStep) error {
	r := request{method: http.MethodPost, path: functionPath(name, "/rollout"), idempotent: true}
	return c.sendJSON(ctx, r, step, nil)
}
