package catalogcache

import (
	"context"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// Each NATS server of a site uses only its own link to the hub. If one of three loses it, its scheduler would miss
// revocations while the site is online. So it has the zone's other schedulers repeat its pull. Only those that reach
// the coordinator reply.

const (
	relayKind = "relay"
	// relayTimeout is short, since an offline site waits that long after each failed pull.
	relayTimeout = 2 * time.Second
)

// Relayed reports whether this scheduler reaches the coordinator only through another one. One such pull proves
// nothing: the link may have returned in between.
func (c *Cache) Relayed() bool { return c.relayed.Load() > 1 }

func (c *Cache) pullThroughPeer(ctx context.Context, pull *wire.CatalogPull) (ch wire.CatalogChanges, _ error) {
	arg, err := wire.Encode(pull)
	if err != nil {
		return ch, err
	}
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	q := &wire.Query{Kind: relayKind, Arg: string(arg)}
	err = c.deps.Conn.Request(ctx, wire.SubjectLeader(c.cfg.Zone, peerKind), q, &ch)
	return ch, err
}

func (c *Cache) relay(ctx context.Context, q *wire.Query, replyTo string) {
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	var pull wire.CatalogPull
	var ch wire.CatalogChanges
	err := wire.Decode([]byte(q.Arg), &pull)
	if err == nil {
		err = c.deps.Conn.Request(ctx, wire.SubjectCatalog, &pull, &ch)
	}
	if err == nil {
		c.deps.Conn.Send(replyTo, &ch)
	}
}
