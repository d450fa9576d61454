package daemons

import (
	"context"
	"errors"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/siterelay"
	"github.com/rubato-faas/rubato/internal/siterelay/confine"
)

// relayInterval is how often an embedded cluster looks for new sites and links.
const relayInterval = 100 * time.Millisecond

// startRelay runs this end of the links in Options.Links.
func (c *Cluster) startRelay(o *Options) error {
	common := confine.Scope{ModelTenant: o.Zone.Models.Tenant}
	if o.Site == "" {
		var keyErr, secretsErr error
		common.Key, keyErr = keyring.ReadHub(o.Global.HubKeyFile)
		common.Secrets, secretsErr = keyring.Read(o.Zone.Zone.SecretsKeyFile)
		if err := errors.Join(keyErr, secretsErr); err != nil {
			return err
		}
	}
	cfg := siterelay.Config{Server: o.servers().Name, Site: o.Site, Bucket: o.Zone.Store.Bucket}
	relay, err := siterelay.New(cfg, c.Servers, o.Log)
	if err != nil {
		return err
	}
	catalog := c.Zones[0].Daemon.Catalog
	c.run("relay", func(ctx context.Context) error {
		defer relay.Close()
		for common.Now = range tasks.Poll(ctx, relayInterval) {
			sites := map[string]*api.Resource{}
			for _, r := range catalog.Resources(api.KindSite, "") {
				sites[r.Site.Account] = &r
			}
			if err := relay.Update(sites, common); err != nil {
				o.Log.Warn("cannot relay for joined sites; retrying", "err", err)
			}
		}
		return nil
	})
	return nil
}
