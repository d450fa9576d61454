package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/rubato-faas/rubato/api"
)

// Source is a source with its state.
type Source struct {
	Name string `json:"name"`
	api.EventSource
	// Zones has the state in each zone that consumes the source, by name. A zone that does not reply is listed as
	// api.SourceUnknown.
	Zones []api.SourceStatus `json:"zones"`
	// Warnings are only set by PutSource, PauseSource and ResumeSource.
	Warnings []string `json:"warnings,omitempty"`
}

func sourcePath(name string) string { return "/v1/sources/" + url.PathEscape(name) }

// Brokers lists the brokers that the tenant's sources may use, by name and zone.
func (c *Client) Brokers(ctx context.Context) ([]api.Broker, error) {
	return get[[]api.Broker](ctx, c, "/v1/brokers")
}

// Sources lists the tenant's sources, in order of name.
func (c *Client) Sources(ctx context.Context) ([]Source, error) {
	return get[[]Source](ctx, c, "/v1/sources")
}

// Source returns one source.
func (c *Client) Source(ctx context.Context, name string) (Source, error) {
	return get[Source](ctx, c, sourcePath(name))
}

// PutSource adds or replaces a source. It fails if the broker rejects the credentials or a topic. Unless there is a
// warning, no message that is published after it has returned is missed.
//
// With an empty Zone, the gateway keeps the source's zone or chooses one that has the broker. It also sets ID. The
// Broker and the Zone of a source cannot change. Paused applies only to a new source.
func (c *Client) PutSource(ctx context.Context, name string, s api.EventSource) (out Source, err error) {
	err = c.sendJSON(ctx, request{method: http.MethodPut, path: sourcePath(name), idempotent: true}, s, &out)
	return out, err
}

// PauseSource stops a source's calls until ResumeSource. Its messages wait, and running calls complete.
func (c *Client) PauseSource(ctx context.Context, name string) (out Source, err error) {
	err = c.json(ctx, request{method: http.MethodPost, path: sourcePath(name) + "/pause", idempotent: true}, &out)
	return out, err
}

// ResumeSource continues a paused source with the messages that have waited.
func (c *Client) ResumeSource(ctx context.Context, name string) (out Source, err error) {
	err = c.json(ctx, request{method: http.MethodPost, path: sourcePath(name) + "/resume", idempotent: true}, &out)
	return out, err
}

// SkipSource makes dead letters of the messages that have failed and wait for a retry, and returns their number. An
// empty zone means all of the source's zones.
func (c *Client) SkipSource(ctx context.Context, name, zone string) (int, error) {
	return c.skipSource(ctx, name, zone, url.Values{})
}

// SkipSourceBacklog is like SkipSource, but includes the later messages of their keys that the source has fetched.
func (c *Client) SkipSourceBacklog(ctx context.Context, name, zone string) (int, error) {
	return c.skipSource(ctx, name, zone, url.Values{"backlog": {"true"}})
}

func (c *Client) skipSource(ctx context.Context, name, zone string, query url.Values) (int, error) {
	var out struct {
		Skipped int `json:"skipped"`
	}
	path := sourcePath(name) + "/skip"
	if zone != "" {
		query.Set("zone", zone)
	}
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	err := c.json(ctx, request{method: http.MethodPost, path: path}, &out)
	return out.Skipped, err
}

// DeleteSource removes a source, its subscription at the broker, and the MQTT messages that it has spooled.
func (c *Client) DeleteSource(ctx context.Context, name string) error {
	return c.json(ctx, request{method: http.MethodDelete, path: sourcePath(name)}, nil)
}
