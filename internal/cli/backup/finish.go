package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

const finishWarning = `These joined sites will replace their catalogs by the hub's, as soon as each has a link: %s.
They lose all that is newer than the backup, unless you have deployed it again:
  - functions and their versions, schedules, secrets and tokens
  - "rubato private": such a function is public again
  - sources, with the messages that they have not delivered
They keep their revocations and suspensions. Each of their functions starts cold once.
`

// joinedSites returns their names, in order.
func (r savedResources) joinedSites() (names []string) {
	for _, key := range slices.Sorted(maps.Keys(r)) {
		if r[key].Site != nil {
			names = append(names, r[key].Name)
		}
	}
	return names
}

// Finish makes the joined sites follow a hub that was restored. It says what they lose, and then calls confirm.
func Finish(ctx context.Context, o *Options, confirm func() error) error {
	all, err := o.connect(ctx, false)
	if err != nil {
		return err
	}
	defer all.close()
	hub := all.hub()
	hub.hubKey, err = o.readHubKey()
	if err != nil {
		return err
	}
	now, err := hub.functions(ctx)
	if err != nil {
		return err
	}
	joined := now.Resources.joinedSites()
	if len(joined) == 0 { // a restore writes them last
		return fmt.Errorf("%w: the hub has no joined sites: restore a backup first", api.ErrNotFound)
	}
	fmt.Fprintf(o.Progress, finishWarning, abbreviate(joined))
	if o.DryRun {
		return nil
	}
	if err := confirm(); err != nil {
		return err
	}
	if err := hub.setAccess(ctx, now.missingAccounts(), o.Progress); err != nil {
		return err
	}
	_, err = hub.change(ctx, catalog.Command{Kind: catalog.FinishRestore, Target: uint64(time.Now().UnixMilli())})
	if err == nil {
		fmt.Fprintln(o.Progress, `The restore is finished. "rubato doctor" lists the revocations to repeat at the hub, and `+
			"the schedulers to restart.")
	}
	return err
}

// missingAccounts returns an active account for each tenant of a joined site that has none. A site keeps its own newer
// suspension against such an account, but it drops an account that the hub lacks.
func (c *savedCatalog) missingAccounts() savedResources {
	missing := savedResources{}
	for _, site := range c.Resources {
		if site.Site == nil {
			continue
		}
		for _, tenant := range site.Site.Tenants {
			r := api.Resource{Kind: api.KindAccount, Tenant: tenant, Name: tenant}
			r.Account = &api.Account{State: api.TenantActive}
			if _, exists := c.Resources[r.Key()]; !exists {
				missing[r.Key()] = r
			}
		}
	}
	return missing
}
