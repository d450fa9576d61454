package client

import (
	"context"
	"net/url"
)

// RemoteRecords are the objects in which "rubato apply" has recorded an application at places other than the
// gateway's: the hub, regions and sites.
type RemoteRecords struct {
	// Keys have the form PLACE:KEY, which Get accepts.
	Keys []string `json:"keys,omitempty"`
	// Missing are the places that did not reply.
	Missing []string `json:"missing,omitempty"`
}

// RemoteRecords lists those of an application.
func (c *Client) RemoteRecords(ctx context.Context, app string) (RemoteRecords, error) {
	return get[RemoteRecords](ctx, c, "/v1/applications/"+url.PathEscape(app)+"/remote-records")
}
