package globald

import (
	"cmp"
	"fmt"
	"strings"
	"sync"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/coordinator/raftlog"
	"github.com/rubato-faas/rubato/internal/base/fair"
)

// quota keeps a tenant from using up the catalog (package fair). The limits are those of the replicated log, which
// itself rejects commands only when nothing is left for anybody.
type quota struct {
	limit            catalog.Usage // 0 stands for those of the catalog
	namesPerFunction int           // see Config

	mu      sync.Mutex
	pending map[string]catalog.Usage // what commands in progress add, by tenant
	all     catalog.Usage            // the same for all tenants
}

func newQuota() *quota {
	return &quota{pending: map[string]catalog.Usage{}}
}

// reserve returns api.ErrOverloaded if a command adds something of which its tenant already has its fair share. The
// caller runs release when the command has completed. A restore is exempt: it brings tenants back in another order
// than that in which they took their shares.
func (q *quota) reserve(raft *raftlog.Log, cmd *catalog.Command) (release func(), err error) {
	q.mu.Lock() // until the reservation: a command that completes meanwhile counts twice, and is never missed
	defer q.mu.Unlock()
	var tenant string
	limit := q.limit
	var by, own, all catalog.Usage
	var functions int // the tenant's limit
	var inherited int // names; only counted if they matter
	if err := raft.ReadStale(func(c *catalog.Catalog) {
		tenant, by = c.Growth(cmd)
		own, all = c.Usage(tenant), c.Usage("")
		most := c.Limits()
		limit = catalog.Usage{
			Names: cmp.Or(limit.Names, most.Names), Versions: cmp.Or(limit.Versions, most.Versions),
			Bytes: cmp.Or(limit.Bytes, most.Bytes),
		}
		if a := c.Account(tenant); a != nil {
			functions = min(a.Limits.Functions, c.Limits().Names)
		}
		if most := functions * q.namesPerFunction; most > 0 && by.Names > 0 && own.Names+q.pending[tenant].Names >= most {
			inherited = c.InheritedNames(tenant)
		}
	}); err != nil {
		return nil, err
	}
	own, all = own.Plus(q.pending[tenant]), all.Plus(q.all)
	byOperator := cmd.Kind == catalog.SetAccess || strings.HasPrefix(cmd.RequestID, "restore-")
	if most := functions * q.namesPerFunction; most > 0 && by.Names > 0 && own.Names-inherited >= most && !byOperator {
		return nil, fmt.Errorf("%w: all %d names for functions, schedules, sources, secrets and tokens are taken, "+
			"including deleted ones: use an earlier name again. They depend on this: %s", api.ErrDenied, most,
			api.DescribeLimit(tenant, "functions", fmt.Sprint(functions)))
	}
	const remove = "delete functions, or published versions of them"
	for _, part := range [...]struct {
		adds, own, all, most int
		what, todo           string
	}{
		{by.Names, own.Names, all.Names, limit.Names, "function names, with deleted ones, schedules, sources and secrets",
			"deploy under a name that was used before"},
		{by.Versions, own.Versions, all.Versions, limit.Versions, "function versions", remove},
		{by.Bytes, own.Bytes, all.Bytes, limit.Bytes, "bytes for the settings of functions", remove},
	} {
		if part.adds > 0 && !byOperator && fair.Over(int64(part.own), int64(part.all), int64(part.most)) {
			return nil, fmt.Errorf(
				"%w: tenant %s has %d of the cluster's %d %s, and only %d are free for all tenants: %s",
				api.ErrOverloaded, tenant, part.own, part.most, part.what, max(part.most-part.all, 0), part.todo)
		}
	}
	by = catalog.Usage{Names: by.Names, Versions: max(by.Versions, 0), Bytes: max(by.Bytes, 0)}
	q.pending[tenant], q.all = q.pending[tenant].Plus(by), q.all.Plus(by)
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.all = q.all.Minus(by)
		if q.pending[tenant] = q.pending[tenant].Minus(by); q.pending[tenant] == (catalog.Usage{}) {
			delete(q.pending, tenant)
		}
	}, nil
}
