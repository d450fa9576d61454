package daemons

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/rubato-faas/rubato/internal/base/keyring"
)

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
