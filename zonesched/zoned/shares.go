package zoned

import (
	"context"
	"encoding/json"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched"
)

// shares is what this scheduler has of the coordinator's table. The loop owns it. A small table comes with each
// announcement. Of a large one, it has only the rows that name its zone: they come with the catalogue.
type shares struct {
	table, own []api.Share
	partial    bool // the last announcement had no table
}

func (s *shares) inUse() []api.Share {
	if s.partial {
		return s.own
	}
	return s.table
}

func (d *Daemon) announced(a *wire.Announce) {
	if d.shares.table, d.shares.partial = a.Shares, a.PullShares; !a.PullShares {
		d.shares.own = a.Shares // a coordinator of the second release gives no rows with the catalogue
	}
	d.useShares()
}

func (d *Daemon) pulled(own []api.Share) {
	d.shares.own = own
	d.useShares()
}

func (d *Daemon) useShares() {
	d.step(&zonesched.Event{Kind: zonesched.EvShares, Shares: d.shares.inUse()})
}

// tableWithin limits the wait for the whole table.
const tableWithin = 500 * time.Millisecond

// wholeTable asks the coordinator for the table, for views. Without an answer it returns own.
func (d *Daemon) wholeTable(ctx context.Context, own []api.Share) []api.Share {
	ctx, cancel := context.WithTimeout(ctx, tableWithin)
	defer cancel()
	var status struct{ Shares []api.Share }
	if raw, err := d.Zones(ctx); err != nil || json.Unmarshal(raw, &status) != nil {
		return own
	}
	return status.Shares
}
