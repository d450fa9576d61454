package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/cluster/servers"
)

// linkTimeout limits the wait for the hub's answer. A link that is cut answers at once as soon as the NATS server has
// noticed it.
const linkTimeout = 3 * time.Second

// metered returns a function that measures the link to the hub. It is nil at the hub.
func (z *Zone) metered() (func() *api.LinkLoad, error) {
	if z.cfg.Site == "" {
		return nil, nil
	}
	m, err := servers.NewMeter(z.conn.bus.Conn(), z.cfg.Site)
	if err != nil {
		return nil, err
	}
	return m.Load, nil
}

// linked returns a function that fails with api.ErrCutOff while the hub does not answer. It is nil at the hub.
func (c *connection) linked(site string, cfg StoreConfig) func(context.Context) error {
	if site == "" {
		return nil
	}
	// The question is one that every daemon of a site may ask. Any answer will do.
	subject := "$JS." + api.HubName + ".API.STREAM.INFO.OBJ_" + cfg.Objects.Bucket
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, linkTimeout)
		defer cancel()
		_, err := c.bus.Conn().RequestWithContext(ctx, subject, nil)
		if errors.Is(err, nats.ErrNoResponders) || errors.Is(err, context.DeadlineExceeded) {
			return api.ErrCutOff
		}
		return err
	}
}
