package globald

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// reclaimTimeout limits how long deployments wait for a tenant's code to be deleted. See gc.Collector.
const reclaimTimeout = time.Second

// formerCode remembers the code of versions that may have been deleted or replaced, for tenants with a limit on stored
// bytes. Other unused code may be about to be deployed, or be a layer. Only this leader knows it: after a failover, the
// code stays until the sweep. It is safe for concurrent use.
type formerCode struct {
	mu sync.Mutex
	// byTenant has the oldest first.
	byTenant map[string][]formerArtifact
}

type formerArtifact struct {
	digest  string
	deleted bool // at the hub; sites may still have copies
}

// maxFormerCode limits the artifacts that are remembered for a tenant. The oldest ones wait for the sweep.
const maxFormerCode = 256

// noteCode remembers the present code of the function that a command is about to change.
func (s *catalogService) noteCode(cmd *catalog.Command) {
	tenant, name := cmd.Tenant, cmd.Name
	if cmd.Function != nil {
		tenant, name = cmd.Function.Tenant, cmd.Function.Name
	}
	var versions []api.Function
	_ = s.self.raft.ReadStale(func(c *catalog.Catalog) { // the command then fails, too
		if f, a := c.Function(tenant, name), c.Account(tenant); f != nil && a != nil && a.Limits.StoredBytes > 0 {
			versions = slices.Concat(f.Earlier, f.WithCandidate())
		}
	})
	s.noteVersions(tenant, versions)
}

func (s *catalogService) noteVersions(tenant string, versions []api.Function) {
	s.former.mu.Lock()
	defer s.former.mu.Unlock()
	for i := range versions {
		digest := versions[i].Artifact
		all := slices.DeleteFunc(s.former.byTenant[tenant], func(a formerArtifact) bool { return a.digest == digest })
		s.former.byTenant[tenant] = append(all[max(len(all)+1-maxFormerCode, 0):], formerArtifact{digest: digest})
	}
}

// reclaim deletes the former code of the tenant in q.Arg, and replies with the digests of all that is gone.
func (s *catalogService) reclaim(ctx context.Context, q *wire.Query) *wire.QueryReply {
	s.artifacts.Referencing.Lock()
	defer s.artifacts.Referencing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, reclaimTimeout)
	defer cancel()
	var earlier []api.Function
	used, gone := map[string]bool{}, []string{}
	err := s.self.raft.Read(ctx, func(c *catalog.Catalog) {
		functions := c.Functions(q.Arg)
		addArtifacts(functions, used)
		for _, f := range functions {
			earlier = append(earlier, f.Earlier...)
		}
	})
	s.noteVersions(q.Arg, earlier) // their code must not use up the quota, also after a failover
	s.former.mu.Lock()
	defer s.former.mu.Unlock()
	for i := 0; i < len(s.former.byTenant[q.Arg]) && err == nil; i++ {
		a := &s.former.byTenant[q.Arg][i]
		key := objectstore.ArtifactKey(q.Arg, a.digest)
		if !a.deleted && !used[key] {
			err = s.artifacts.Store.Delete(ctx, key)
			a.deleted = err == nil
		}
		if a.deleted && !used[key] {
			gone = append(gone, a.digest)
		}
	}
	text, jsonErr := json.Marshal(gone)
	return wire.NewQueryReply(q, text, cmp.Or(err, jsonErr))
}
