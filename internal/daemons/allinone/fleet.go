package allinone

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/nats-io/jwt/v2"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/siterelay"
	"github.com/rubato-faas/rubato/internal/siterelay/confine"
)

// fleetInterval is how often a server looks for new revocations, sites and links.
const fleetInterval = 100 * time.Millisecond

// fleet gives this machine's NATS server the catalog's revocations and joined sites, and runs their relay.
type fleet struct {
	cfg *Config
	log *slog.Logger
	// These have the catalog, once they have started.
	coordinator atomic.Pointer[daemons.Global]
	zone        atomic.Pointer[daemons.Zone]
	// See api.Credentials.
	issuedMs atomic.Int64
	enforced atomic.Uint64

	// Owned by run.
	servers *servers.Servers // nil on other machines
	relay   *siterelay.Relay // nil until it is needed
	common  confine.Scope    // what all sites share
}

func (f *fleet) credentials() *api.Credentials {
	return &api.Credentials{IssuedMs: f.issuedMs.Load(), Enforced: f.enforced.Load()}
}

func (f *fleet) run(ctx context.Context) {
	files, warnings := rate.Sometimes{Interval: time.Second}, rate.Sometimes{Interval: time.Minute}
	f.common.ModelTenant = f.cfg.Models.Tenant
	for now := range tasks.Poll(ctx, fleetInterval) {
		files.Do(f.readFiles)
		if err := f.update(now); err != nil {
			warnings.Do(func() { f.log.Error("cannot apply revocations and joined sites; retrying", "err", err) })
		}
	}
	if f.relay != nil {
		f.relay.Close()
	}
}

// readFiles keeps the previous content after an error, since a file may be in the middle of a copy.
func (f *fleet) readFiles() {
	if user := f.cfg.daemonUser(); user != nil {
		f.issuedMs.Store(user.IssuedAt * 1000)
	}
	if store := f.cfg.certificates; store != nil {
		_ = store.Sync() // the health check reports the error
	}
	if !f.cfg.Coordinates() {
		return
	}
	if key, err := keyring.ReadHub(f.cfg.Coordinator.HubKeyFile); err == nil {
		f.common.Key = key
	}
	if ring, err := keyring.Read(f.cfg.Scheduler.Zone.SecretsKeyFile); err == nil {
		f.common.Secrets = ring
	}
}

// resources returns the sites and revocations at the hub, and elsewhere the revocations. There are none while the
// daemon with the catalog is down.
func (f *fleet) resources() (all []api.Resource) {
	if g := f.coordinator.Load(); g != nil {
		_ = g.Daemon.Log().ReadStale(func(c *catalog.Catalog) { all = c.Fleet() }) // the coordinator logs the error
	} else if z := f.zone.Load(); z != nil {
		all = z.Daemon.Catalog.Resources(api.KindRevocation, "")
	}
	return all
}

func (f *fleet) update(now time.Time) error {
	if f.servers == nil {
		return nil
	}
	all := f.resources()
	enforceErr := f.servers.Enforce(all)
	errs := []error{enforceErr}
	var last uint64
	sites := map[string]*api.Resource{}
	for i := range all {
		if site := all[i].Site; site != nil {
			sites[site.Account] = &all[i]
			errs = append(errs, f.servers.Admit(site.Account))
		} else if enforceErr == nil {
			last = max(last, all[i].Rev)
		}
	}
	f.enforced.Store(last)
	if f.relay == nil && (f.cfg.place().Confined() || len(sites) > 0) {
		var err error
		cfg := siterelay.Config{Server: f.cfg.Name, Site: f.cfg.Site, Metered: f.cfg.Metered, Bucket: f.cfg.Store.Bucket}
		f.relay, err = siterelay.New(cfg, f.servers, f.log)
		errs = append(errs, err)
	}
	if f.relay != nil {
		f.common.Now = now
		errs = append(errs, f.relay.Update(sites, f.common))
	}
	return errors.Join(errs...)
}

// daemonUser returns a NATS user of this machine's daemons, or nil.
func (c *Config) daemonUser() *jwt.UserClaims {
	for _, file := range CredentialFiles {
		user, err := servers.ReadUser(c.file(file))
		if err == nil && (file != FileScheduler || c.Runs(RoleScheduler)) { // a former scheduler may keep its file
			return user
		}
	}
	return nil
}
