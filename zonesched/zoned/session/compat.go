package session

import (
	"context"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/courier"
)

// stripVersion removes the version from the function's name, where c1c5be32 writes it.
func stripVersion(inv *api.Invocation) {
	if inv.Qualifier != "" {
		inv.Function, _, _ = strings.Cut(inv.Function, "@")
	}
}

// requestIfSupported follows a call that nobody has received on the subject for HTTP requests. Either the zone has no
// leader, or one of c1c5be32 or 1a12ec2b. A leader subscribes to that subject before it serves queries.
func (c *carrier) requestIfSupported(ctx context.Context, to *target, m *wire.Invoke) courier.Event {
	if c.probe(ctx, to.Zone, "", 0).Kind != courier.EvKnown {
		return courier.Event{Kind: courier.EvNobody}
	}
	ev := c.request(ctx, to.http, m)
	// and not one that just stopped
	if ev.Kind == courier.EvNobody && c.probe(ctx, to.Zone, "", 0).Kind == courier.EvKnown {
		why := "the leader of zone " + to.Zone + " runs an older release: upgrade its schedulers"
		ev = courier.Event{Kind: courier.EvAnswer, Answer: wire.Unsupported(m.Call.ID, why)}
	}
	return ev
}
