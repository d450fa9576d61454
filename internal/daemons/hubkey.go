package daemons

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/daemons/report"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// maxRiskyIssuers limits report.Access.RiskyRules. Further issuers appear once these are corrected.
const maxRiskyIssuers = 20

func (z *Zone) accessReport(ctx context.Context) *report.Access {
	keys, err := z.Daemon.HubKey.Fingerprints()
	r := &report.Access{Used: z.Daemon.Catalog.HasAccess(), HubKeys: keys}
	if err != nil {
		r.HubKeyError = err.Error()
	}
	if !r.Used && len(z.Daemon.Catalog.Resources(api.KindSite, "")) == 0 { // a site can diverge too
		return r
	}
	r.RiskyRules = map[string][]string{}
	for _, issuer := range z.Daemon.Catalog.Resources(api.KindIssuer, "") {
		if risks := manage.IssuerRisks(issuer.Issuer); len(risks) > 0 && len(r.RiskyRules) < maxRiskyIssuers {
			r.RiskyRules[issuer.Name] = risks
		}
	}
	reach, _ := z.Daemon.Admin.Reach(ctx, 0) // the report has the coordinators' error already
	r.Schedulers = slices.Concat(reach.Holding, slices.DeleteFunc(reach.Unreached, func(s admin.SchedulerReach) bool {
		return s.State != admin.ReachDiverged
	}))
	return r
}

// ensureHubKey gives the schedulers and coordinators of an embedded hub the same hub key. Unless one of them names a
// file, it is in the cluster's directory, and is created if needed.
func (o *Options) ensureHubKey() error {
	if o.Site != "" {
		return nil
	}
	path := cmp.Or(o.Zone.Zone.HubKeyFile, o.Global.HubKeyFile)
	if path == "" {
		path = filepath.Join(o.Dir, keyring.HubFile)
		key, err := keyring.ReadHub(path)
		if err == nil && key.Empty() {
			err = keyring.NewHub(keyring.Generate()).Write(path)
		}
		if err != nil {
			return fmt.Errorf("hub key: %w", err)
		}
	}
	o.Zone.Zone.HubKeyFile, o.Global.HubKeyFile = path, cmp.Or(o.Global.HubKeyFile, path)
	return nil
}
