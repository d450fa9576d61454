package coordinator

import "slices"

// AllPullShares reports whether the leaders of all zones get their shares with the catalogue. Those of releases
// up to c1c5be32 do not. A zone that has not reported yet gets the table soon after its first digest.
func (p *Planner) AllPullShares() bool {
	return !slices.ContainsFunc(p.zones, func(z *zone) bool { return !z.heard.IsZero() && !z.digest.PullsShares })
}
