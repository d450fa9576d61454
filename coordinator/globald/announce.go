package globald

import (
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// announcer tells all zones the state of the catalog. They fetch what they lack. The loop owns it.
type announcer struct {
	self    *replica
	regions func() map[string]string
	failing func(now time.Time) []string
	seq     uint64
	// pool is the version of the shared model that is known to have all its parts. No other one is announced.
	pool uint64
}

// announcedShares is the largest table that all zones get, in rows. The table grows with the number of zones, so the
// bytes to all of them would grow with its square.
const announcedShares = 16

// announce sends an announcement if this replica leads.
func (an *announcer) announce() {
	if !an.self.leads {
		return
	}
	if a, err := an.next(); err == nil {
		an.self.conn.Send(wire.SubjectAnnounce, &a)
	}
}

// next returns a new announcement.
func (an *announcer) next() (wire.Announce, error) {
	an.seq++
	a := wire.Announce{CoordinatorSeq: an.seq, Regions: an.regions(), Failing: an.failing(time.Now())}
	err := an.self.raft.ReadStale(func(c *catalog.Catalog) {
		a.CatalogRev, a.Shares = c.Revision(), c.Shares()
		if p := c.Pool(); p != nil && p.Version == an.pool {
			a.PoolVersion, a.PoolDigest = p.Version, p.Digest
		}
	})
	if len(a.Shares) > announcedShares {
		a.Shares, a.PullShares = nil, true
	}
	return a, err
}
