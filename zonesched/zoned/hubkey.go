package zoned

import (
	"fmt"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// HubKey follows Config.HubKeyFile. It is safe for concurrent use.
type HubKey struct {
	*env
	file keyring.HubSource
}

func newHubKey(e *env) *HubKey {
	k := &HubKey{env: e, file: keyring.HubSource{Log: e.deps.Log}}
	if e.place().Trusted() { // a zone that has become an edge site may still have the file
		k.file.Path = e.cfg.HubKeyFile
	}
	_, _ = k.file.Reload() // get returns the error
	return k
}

// follow reads the file at an interval, until the scheduler stops.
func (k *HubKey) follow() { tasks.Every(k.tasks.Ctx, keysInterval, func() { _, _ = k.file.Reload() }) }

// Fingerprints reads the file, and returns the fingerprints of the keys in use.
func (k *HubKey) Fingerprints() ([]string, error) {
	key, err := k.file.Reload()
	return key.IDs(), err
}

// Sealing returns the keys for values that only the hub may read, or says why there are none. It never waits.
func (k *HubKey) Sealing() (keyring.Ring, error) {
	key, err := k.get()
	return key.Sealing(), err
}

// get returns the key, or says what to do. That is not api.ErrUnavailable, since only an operator can remove the cause.
func (k *HubKey) get() (keyring.Hub, error) {
	key, err := k.file.Current()
	var why string
	switch {
	case !key.Empty():
		return key, nil
	case !k.place().Trusted():
		why = fmt.Sprintf("is at the edge site %s, which has no hub key. Use a gateway of the hub or of a region",
			k.cfg.Sched.Site)
	case err != nil:
		why = `cannot read its hub key. "rubato doctor" says why`
	case k.cfg.HubKeyFile == "":
		why = "has no hub key. Set zone.hub_key_file on the hub's schedulers, and hub_key_file on the coordinators, " +
			`to the same file, made with "openssl rand -base64 32"`
	default:
		why = "has no hub key. Copy the cluster's " + keyring.HubFile + ` to the hub's schedulers and coordinators; ` +
			`"rubato init renew" creates one if there is none`
	}
	return key, fmt.Errorf("%w: scheduler %s of zone %s %s", api.ErrInvalid, k.cfg.Name, k.cfg.Zone, why)
}

// sign is catalogcache.Deps.Sign.
func (k *HubKey) sign(message []byte) ([]byte, error) {
	key, err := k.get()
	return key.Sign(message), err
}
