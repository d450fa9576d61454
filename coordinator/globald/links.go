package globald

import (
	"slices"
	"sync"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator"
)

// unstoredLinks are the shares that the table in the log has no space for. Only the leader has them. It is safe for
// concurrent use.
//
// A zone pulls its shares when the table has a new revision. So the leader sets the links first, and then commits the
// table, even if that has not changed. A new leader has no links until its first plan, and zones keep theirs meanwhile.
type unstoredLinks struct {
	mu     sync.Mutex
	shares []api.Share // never modified
}

func (u *unstoredLinks) set(shares []api.Share) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.shares = shares
}

// addTo returns rows of the table together with the links of a zone, or with "" of all zones.
func (u *unstoredLinks) addTo(rows []api.Share, zone string) []api.Share {
	u.mu.Lock()
	defer u.mu.Unlock()
	var links []api.Share
	for _, s := range u.shares {
		if zone != "" && s.From != zone && s.To != zone {
			continue
		}
		if _, stored := slices.BinarySearchFunc(rows, s, api.Share.Compare); !stored { // the table may be an older one
			links = append(links, s)
		}
	}
	if len(links) == 0 {
		return rows
	}
	return coordinator.SortedShares(rows, links)
}
