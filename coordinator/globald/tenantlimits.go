package globald

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/coordinator/raftlog"
)

// tenantLimits enforces api.TenantLimits on changes of functions: their number, their memory and their zones.
type tenantLimits struct {
	mu sync.Mutex
	// deploying lists the function of each deployment in progress, by tenant. One that exists is listed too, since it
	// may be deleted before the deployment is applied.
	deploying map[string][]string
}

// reserve returns api.ErrDenied if a command exceeds a limit of its tenant. The caller runs release when the command
// has completed. A restore is exempt: the backup may have what was deployed before the limit.
func (t *tenantLimits) reserve(ctx context.Context, raft *raftlog.Log, cmd *catalog.Command) (release func(), _ error) {
	release = func() {}
	deploys := cmd.Kind == catalog.PutFunction
	if !deploys && cmd.Kind != catalog.PublishVersion && cmd.Kind != catalog.PutAlias ||
		strings.HasPrefix(cmd.RequestID, "restore-") || cmd.Validate() != nil || deploys && cmd.Function.IsModel() {
		return release, nil
	}
	tenant := cmd.Tenant
	if deploys {
		tenant = cmd.Function.Tenant
	}
	if err := awaitEarlierTerms(ctx, raft, tenant); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var denied error
	err := raft.ReadStale(func(c *catalog.Catalog) { denied = checkLimits(c, cmd, t.deploying[tenant]) })
	if err = cmp.Or(err, denied); err != nil || !deploys {
		return release, err
	}
	if t.deploying == nil {
		t.deploying = map[string][]string{}
	}
	name := cmd.Function.Name
	t.deploying[tenant] = append(t.deploying[tenant], name)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		at := slices.Index(t.deploying[tenant], name)
		if t.deploying[tenant] = slices.Delete(t.deploying[tenant], at, at+1); len(t.deploying[tenant]) == 0 {
			delete(t.deploying, tenant)
		}
	}, nil
}

// awaitEarlierTerms makes sure that a new leader counts all functions of a tenant with a limit on them.
func awaitEarlierTerms(ctx context.Context, raft *raftlog.Log, tenant string) error {
	var a *api.Account
	if err := raft.ReadStale(func(c *catalog.Catalog) { a = c.Account(tenant) }); err != nil {
		return err
	}
	if a == nil || a.Limits.Functions == 0 {
		return nil
	}
	return raft.Read(ctx, func(*catalog.Catalog) {})
}

// checkLimits checks a deployment, a publication or an alias. deploying are the tenant's deployments in progress.
func checkLimits(c *catalog.Catalog, cmd *catalog.Command, deploying []string) error {
	tenant, _ := c.Growth(cmd) // empty for a retry, and for a command that the catalog will reject
	a := c.Account(tenant)
	if a == nil {
		return nil
	}
	if cmd.Kind == catalog.PutFunction {
		return cmp.Or(a.Limits.CheckVersion(cmd.Function), checkCount(c, a.Limits.Functions, cmd.Function, deploying))
	}
	f := c.Function(tenant, cmd.Name)
	for _, v := range newlyUsed(f, cmd) {
		if err := a.Limits.CheckVersion(f.Version(cmp.Or(v, f.Current().Version))); err != nil {
			return err
		}
	}
	return nil
}

// newlyUsed returns the versions that a command publishes, or adds to an alias; 0 is the newest one. An alias may keep
// a version beyond the limits, so that its calls can move to another one gradually.
func newlyUsed(f *catalog.FunctionVersions, cmd *catalog.Command) []uint64 {
	if cmd.Kind == catalog.PublishVersion {
		if slices.Contains(f.Published, cmp.Or(cmd.Target, f.Current().Version)) {
			return nil
		}
		return []uint64{cmd.Target}
	}
	versions := []uint64{cmd.Alias.Version}
	if cmd.Alias.Other != 0 {
		versions = append(versions, cmd.Alias.Other)
	}
	return slices.DeleteFunc(versions, func(v uint64) bool {
		return slices.ContainsFunc(f.Aliases, func(old api.Alias) bool {
			return old.Name == cmd.Alias.Name && (old.Version == v || v != 0 && old.Other == v)
		})
	})
}

// checkCount rejects a new function if its tenant has the most, with those that are being deployed.
func checkCount(c *catalog.Catalog, most int, f *api.Function, deploying []string) error {
	if most == 0 || c.Function(f.Tenant, f.Name) != nil || slices.Contains(deploying, f.Name) {
		return nil
	}
	count := c.Usage(f.Tenant).Functions
	for _, name := range slices.Compact(slices.Sorted(slices.Values(deploying))) {
		if c.Function(f.Tenant, name) == nil {
			count++
		}
	}
	if count < most {
		return nil
	}
	return fmt.Errorf("%w: too many functions to add %s: %s", api.ErrDenied, f.Name,
		api.DescribeLimit(f.Tenant, "functions", fmt.Sprint(most)))
}
