package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// KeyFile returns the path of the keys for secrets in a cluster directory.
func KeyFile(dir string) string { return filepath.Join(dir, admin, keyring.File) }

// IsKeyFile reports whether a path relative to a cluster directory, with slashes, is its KeyFile.
func IsKeyFile(path string) bool { return path == admin+"/"+keyring.File }

// ensureKey creates the key for secrets if the cluster has none. If only the directory "admin" has lost it, it is
// copied back from a machine's directory: a new one would make all secrets unreadable.
func (c *Cluster) ensureKey() error {
	ring, err := keyring.Read(KeyFile(c.Dir))
	if err != nil || len(ring) > 0 {
		return err
	}
	for _, name := range c.Plan.names() {
		found, err := keyring.Read(c.path(name, keyring.File))
		if err != nil {
			return err
		}
		ring = ring.With(found)
	}
	if c.NewKey = len(ring) == 0; c.NewKey {
		ring = keyring.Generate()
	}
	return ring.Write(KeyFile(c.Dir))
}

// ShareKey gives the key for secrets to the schedulers of an edge site, now and in future. It returns these machines.
func (c *Cluster) ShareKey(site string) (machines []string, err error) {
	if _, ok := c.Plan.Sites[site]; !ok {
		return nil, fmt.Errorf("%w: the cluster has no edge site %q", api.ErrInvalid, site)
	}
	if !slices.Contains(c.Plan.SecretSites, site) {
		c.Plan.SecretSites = append(c.Plan.SecretSites, site)
	}
	for _, name := range c.Plan.names() {
		if c.Plan.place(name) != site {
			continue
		}
		if has, err := c.placeKey(name); err != nil {
			return nil, err
		} else if has {
			machines = append(machines, name)
		}
	}
	return machines, c.savePlan()
}

// HasKey reports whether the cluster has a key for secrets. Those of earlier releases get it from Renew.
func (c *Cluster) HasKey() bool { return exists(KeyFile(c.Dir)) }

// placeKey writes the cluster's key file to the directory of a machine that needs it, and removes it from any other.
func (c *Cluster) placeKey(name string) (has bool, err error) {
	ring, err := keyring.Read(KeyFile(c.Dir))
	if err != nil || len(ring) == 0 {
		return false, err
	}
	path := c.path(name, keyring.File)
	if site := c.Plan.JoinedSiteOf(name); site != "" {
		ring = ring.ForSite(c.linkAccount(site))
	}
	if c.hasKey(name) {
		return true, c.write(c.Plan.directory(name), map[string][]byte{keyring.File: ring.Text()})
	}
	if err = os.Remove(path); err == nil {
		c.Keyless = append(c.Keyless, name)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return false, nil
}

// hasKey reports whether a machine gets a key for secrets. The hub's servers re-encrypt secrets for joined sites.
func (c *Cluster) hasKey(name string) bool {
	p, site := c.Plan, c.Plan.place(name)
	siteHasKey := p.At(site).Kind() != places.UnconfinedSite || slices.Contains(p.SecretSites, site)
	decrypts := c.schedules(name) && siteHasKey
	reencrypts := len(p.Joined) > 0 && slices.Contains(p.Servers, name)
	return decrypts || reencrypts
}

// hasTokens reports whether a machine gets a tokens file.
func (c *Cluster) hasTokens(name string) bool {
	return c.schedules(name) && !c.Plan.Tokenless(c.Plan.place(name))
}

// schedules reports whether a machine runs a scheduler. Its operator may have removed that role from its site.yaml.
func (c *Cluster) schedules(name string) bool {
	var edited struct{ Roles *[]string }
	_, err := readYAML(c.path(name, fileSite), &edited)
	if err == nil && edited.Roles != nil && !slices.Contains(*edited.Roles, allinone.RoleScheduler) {
		return false
	}
	return slices.Contains(c.Plan.Machines[name].Roles, allinone.RoleScheduler)
}
