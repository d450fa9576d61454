package globald

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// versionsBatch replies to a backup's list of function IDs, which spaces separate. The reply has at least the first
// function, and more if they fit into catalog.MaxPageBytes. A function that does not exist has no versions.
func (s *catalogService) versionsBatch(q *wire.Query) *wire.QueryReply {
	ids := strings.Fields(q.Arg)
	batch := make([]catalog.FunctionVersions, min(len(ids), wire.MaxChanges))
	err := s.self.raft.ReadStale(func(c *catalog.Catalog) {
		for i := range batch {
			tenant, name, _ := strings.Cut(ids[i], "/")
			if f := c.Function(tenant, name); f != nil {
				batch[i] = *f
				batch[i].Earlier, batch[i].Rollout = nil, nil
			}
		}
	})
	for {
		text, jsonErr := json.Marshal(map[string]any{"batch": batch})
		if len(text) <= catalog.MaxPageBytes || len(batch) == 1 {
			return wire.NewQueryReply(q, text, cmp.Or(err, jsonErr))
		}
		batch = batch[:len(batch)/2]
	}
}
