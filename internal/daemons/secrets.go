package daemons

import (
	"fmt"
	"path/filepath"

	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

func (z *Zone) secretsReport() *report.Secrets {
	keys := z.Daemon.Vault.Keys()
	r := &report.Secrets{Keys: keys.Ring.IDs(), Error: keys.Error, Stored: map[string]int{}}
	for _, s := range z.Daemon.Vault.Secrets("") {
		r.Stored[s.Secret.KeyID]++
	}
	return r
}

// ensureSecretsKey gives the schedulers of an embedded hub the key file in its directory, and creates it if needed.
func (o *Options) ensureSecretsKey() error {
	if o.Zone.Zone.SecretsKeyFile != "" || o.Site != "" {
		return nil
	}
	path := filepath.Join(o.Dir, keyring.File)
	ring, err := keyring.Read(path)
	if err == nil && len(ring) == 0 {
		err = keyring.Generate().Write(path)
	}
	if err != nil {
		return fmt.Errorf("key for secrets: %w", err)
	}
	o.Zone.Zone.SecretsKeyFile = path
	return nil
}
