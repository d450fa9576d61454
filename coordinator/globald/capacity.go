package globald

import (
	"context"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// raiseLimits commits catalog.RaiseLimits unless the catalog has it. A catalog begins with the lower limits, so that
// stored entries replay as they did. Call it on the loop.
func (s *catalogService) raiseLimits() {
	if !s.self.leads || time.Now().Before(s.nextRaise) {
		return
	}
	isDue := false
	_ = s.self.raft.ReadStale(func(c *catalog.Catalog) { isDue = !c.LimitsRaised() }) // catalogChanged logs the error
	if !isDue {
		return
	}
	s.nextRaise = time.Now().Add(2 * readersTimeout)
	s.self.spawn(requestTimeout, func(ctx context.Context) {
		if _, err := s.self.commit(ctx, catalog.Command{Kind: catalog.RaiseLimits}); err != nil {
			s.self.log.Debug("cannot raise the limits of the catalog", "replica", s.self.id, "err", err)
		}
	})
}

// isNearlyFull reports whether three quarters of a limit are in use. From seven eighths on, the largest tenant is
// rejected.
func isNearlyFull(used, limit int) bool { return used >= limit-limit/4 }

// capacityRemarks warns of each limit of the catalog that is nearly reached.
func capacityRemarks(used, limits catalog.Usage) (remarks []wire.Remark) {
	check := func(n, limit int, what, fix string) {
		if isNearlyFull(n, limit) {
			problem := fmt.Sprintf("the catalog is nearly full: it has %d of %d %s", n, limit, what)
			remarks = append(remarks, wire.Remark{Problem: problem, Fix: fix})
		}
	}
	const remove = "Delete unused functions and published versions, or start a second cluster for new tenants."
	check(used.Versions, limits.Versions, "function versions", remove)
	check(used.Bytes, limits.Bytes, "bytes of settings", remove)
	check(used.Names, limits.Names, "names", "Deleted names and revoked tokens still count. Use earlier names again, "+
		"and start a second cluster for new tenants.")
	return remarks
}
