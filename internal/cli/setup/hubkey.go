package setup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rubato-faas/rubato/internal/base/keyring"
)

// HubKeyFile returns the path of the hub key in a cluster directory.
func HubKeyFile(dir string) string { return filepath.Join(dir, admin, keyring.HubFile) }

// IsHubKeyFile reports whether a path relative to a cluster directory, with slashes, is its HubKeyFile.
func IsHubKeyFile(path string) bool { return path == admin+"/"+keyring.HubFile }

// ensureHubKey is ensureKey for the hub key.
func (c *Cluster) ensureHubKey() error {
	key, err := keyring.ReadHub(HubKeyFile(c.Dir))
	if err != nil || !key.Empty() {
		return err
	}
	for _, name := range c.Plan.names() {
		found, err := keyring.ReadHub(c.path(name, keyring.HubFile))
		if err != nil {
			return err
		}
		key = key.With(found)
	}
	if c.NewHubKey = key.Empty(); c.NewHubKey {
		key = keyring.NewHub(keyring.Generate())
	}
	return key.Write(HubKeyFile(c.Dir))
}

// placeHubKey writes the hub key to the directory of a coordinator or of a scheduler of the hub or a region, and
// removes it from any other.
func (c *Cluster) placeHubKey(name string) error {
	key, err := keyring.ReadHub(HubKeyFile(c.Dir))
	if err != nil {
		return err
	}
	if c.hasHubKey(name) {
		if key.Empty() { // until Renew
			return nil
		}
		return c.write(c.Plan.directory(name), map[string][]byte{keyring.HubFile: key.Text()})
	}
	return c.withdraw(name, keyring.HubFile)
}

func (c *Cluster) hasHubKey(name string) bool {
	trusted := c.Plan.At(c.Plan.place(name)).Trusted()
	return trusted && (c.schedules(name) || slices.Contains(c.Plan.Servers, name))
}

// withdraw removes a file from a machine's directory, and notes it in Withdrawn if it was there.
func (c *Cluster) withdraw(name, file string) error {
	err := os.Remove(c.path(name, file))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if c.Withdrawn == nil {
		c.Withdrawn = map[string][]string{}
	}
	c.Withdrawn[file] = append(c.Withdrawn[file], name)
	return nil
}
