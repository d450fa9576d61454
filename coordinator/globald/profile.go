package globald

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/profile"
)

// onProfile answers an operator's request for a profile. Only the leader gets it, and passes it on to another replica
// as it asks for checkups. Call it on the loop.
func (d *Daemon) onProfile(reply string, p *wire.ProfilePull) {
	if p.Replica == d.cfg.Raft.ID {
		d.task(func() { d.sendProfile(reply, p) })
		return
	}
	a, err := d.announcement()
	if _, known := d.cfg.Raft.Peers[p.Replica]; !known {
		err = fmt.Errorf("%w: no coordinator %.80q: there are %s", api.ErrNotFound, p.Replica,
			strings.Join(slices.Sorted(maps.Keys(d.cfg.Raft.Peers)), ", "))
	}
	a.Ask, a.Profile = p.Replica, p
	d.task(func() {
		ctx, cancel := context.WithTimeout(d.ctx, requestTimeout+profile.MaxSeconds*time.Second)
		defer cancel()
		r := &wire.QueryReply{}
		if err == nil {
			err = d.request(ctx, &a, r)
		}
		if err != nil {
			r = wire.NewQueryReply(&wire.Query{}, nil, err)
		}
		d.send(reply, r)
	})
}

func (d *Daemon) sendProfile(reply string, p *wire.ProfilePull) {
	b, err := profile.Take(d.ctx, p.Kind, p.Seconds)
	d.send(reply, wire.NewQueryReply(&wire.Query{}, b, err))
}
