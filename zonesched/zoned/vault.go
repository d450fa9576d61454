package zoned

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/zonesched/zoned/catalogcache"
)

// keysInterval is how often the key file is read again.
const keysInterval = 2 * time.Second

// Keys is the content of Config.SecretsKeyFile.
type Keys struct {
	Ring keyring.Ring
	// Error says why the file cannot be read. Ring then has the keys from before.
	Error string
}

// whyMissing says why a scheduler with these keys cannot use secrets, and what to do.
func (k *Keys) whyMissing(cfg *Config) string {
	who := fmt.Sprintf("scheduler %s of zone %s", cfg.Name, cfg.Zone)
	switch {
	case k.Error != "":
		return who + ` cannot read its key file for secrets. "rubato doctor" says why`
	case len(k.Ring) > 0:
		return who + " has a different key for secrets. Copy the cluster's " + keyring.File + ` to it; "rubato doctor" ` +
			"compares the keys"
	case cfg.SecretsKeyFile == "":
		return who + " has no key for secrets. Set zone.secrets_key_file on all schedulers to the same file, made " +
			`with "openssl rand -base64 32"`
	case !places.New(cfg.Sched.Site, cfg.Sched.SiteRole, false).Trusted():
		return fmt.Sprintf(`%s has no key for secrets: edge sites get it only on request. Run "rubato init add --site `+
			`%s --secrets", and copy the files to the site`, who, cfg.Sched.Site)
	}
	return who + " has no key for secrets. Copy the cluster's " + keyring.File + ` to it; "rubato init renew" ` +
		"creates one if there is none"
}

// Vault stores tenants' secrets in the catalog, encrypted, and follows the key file. It is safe for concurrent use.
type Vault struct {
	*env
	sched   *scheduler
	catalog *catalogcache.Cache

	mu   sync.Mutex // held while the file is read, so that the loop gets its contents in order
	keys Keys
}

// Keys reads the key file, and passes a changed content to the scheduler.
func (v *Vault) Keys() Keys {
	if v.cfg.SecretsKeyFile == "" {
		return Keys{}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	ring, err := keyring.Read(v.cfg.SecretsKeyFile)
	now := Keys{Ring: ring}
	if err != nil { // it may be in the middle of a copy
		now = Keys{Ring: v.keys.Ring, Error: err.Error()}
	}
	if now.Error == v.keys.Error && slices.Equal(now.Ring.IDs(), v.keys.Ring.IDs()) {
		return now
	}
	if v.keys = now; err != nil {
		v.deps.Log.Error("cannot read the key file for secrets", "err", err)
	} else {
		v.deps.Log.Info("loaded the keys for secrets", "fingerprints", ring.IDs())
	}
	v.sched.Do(func() { v.sched.keysChanged(now) })
	return now
}

// start reads the key file, and then follows it.
func (v *Vault) start() {
	v.Keys()
	v.tasks.Go(func() { tasks.Every(v.tasks.Ctx, keysInterval, func() { v.Keys() }) })
}

// Secrets returns a tenant's secrets, or with "" all, in order.
func (v *Vault) Secrets(tenant string) []api.Resource {
	return v.catalog.Resources(api.KindSecret, tenant)
}

// Secret returns one of a tenant's secrets.
func (v *Vault) Secret(tenant, name string) (api.Resource, bool) {
	return v.catalog.Resource(api.KindSecret, tenant, name)
}

// SetSecret encrypts and stores a value. Without force, it fails if the scheduler can decrypt none of the stored
// secrets: then other schedulers probably could not decrypt this one.
func (v *Vault) SetSecret(ctx context.Context, tenant, name, value string, force bool, requestID string) error {
	keys := v.Keys()
	// Not api.ErrUnavailable: clients would retry, although only an operator can remove the cause.
	switch {
	case len(keys.Ring) == 0:
		return fmt.Errorf("%w: %s", api.ErrInvalid, keys.whyMissing(&v.cfg))
	case !force && v.hasWrongKeys(keys.Ring):
		return fmt.Errorf("%w: %s. If the old key is lost, set each secret again with --force", api.ErrInvalid,
			keys.whyMissing(&v.cfg))
	}
	key := keys.Ring[0]
	secret := &api.Secret{Ciphertext: key.Seal(tenant, name, value), KeyID: key.ID, ModifiedMs: time.Now().UnixMilli()}
	// The same value keeps its ciphertext, and so its sandboxes. It is still committed: this copy may be outdated.
	if old, ok := v.Secret(tenant, name); ok && old.Secret.KeyID == key.ID {
		if was, err := keys.Ring.Open(key.ID, tenant, name, old.Secret.Ciphertext); err == nil && was == value {
			secret = old.Secret
		}
	}
	r := api.Resource{Kind: api.KindSecret, Tenant: tenant, Name: name, Secret: secret}
	return v.catalog.Deployer().SetResource(ctx, r, requestID)
}

// hasWrongKeys reports whether there are secrets, and the ring has the key of none.
func (v *Vault) hasWrongKeys(ring keyring.Ring) (wrong bool) {
	for r := range v.catalog.EachResource(api.KindSecret, "") {
		if ring.Has(r.Secret.KeyID) {
			return false
		}
		wrong = true
	}
	return wrong
}

// DeleteSecret removes a secret. It needs no key.
func (v *Vault) DeleteSecret(ctx context.Context, tenant, name, requestID string) error {
	r := api.Resource{Kind: api.KindSecret, Tenant: tenant, Name: name}
	return v.catalog.Deployer().SetResource(ctx, r, requestID)
}
