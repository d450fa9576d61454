package setup

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// unrecordedRevocations derives the revocations of sites that release 0.7.0 has made. It wrote no fileRevocations, but
// it left the files of a site, and listed the site and then its zones in Plan.Revoked.
func (c *Cluster) unrecordedRevocations(recorded []api.Revocation) (all []api.Revocation) {
	var sites []*Lockout
	for _, name := range c.Plan.Revoked {
		ca, err := os.ReadFile(filepath.Join(c.Dir, admin, "site-"+name+".pem"))
		isSite := err == nil && c.Plan.Sites[name] == nil
		isNew := !slices.ContainsFunc(sites, func(l *Lockout) bool { return l.Site == name })
		if isSite && isNew {
			sites = append(sites, &Lockout{Site: name, Keys: c.keysOfRevoked(name, ca)})
		}
		// If a site's first zone has its name, the list has that name only once.
		_, inUse := c.Plan.Zones[name]
		if len(sites) > 0 && !inUse {
			last := sites[len(sites)-1]
			last.Zones = slices.Compact(slices.Sorted(slices.Values(append(last.Zones, name))))
		}
	}
	for _, l := range sites {
		isRecorded := slices.ContainsFunc(recorded, func(r api.Revocation) bool { return r.Site == l.Site })
		if !isRecorded && len(l.Keys) > 0 {
			all = append(all, l.Parts()...)
		}
	}
	return all
}

// keysOfRevoked returns the keys of a site that has left the plan. Its machines are those that trust its CA.
func (c *Cluster) keysOfRevoked(site string, ca []byte) (keys []string) {
	_, err := os.Stat(filepath.Join(c.Dir, admin, siteAccounts(site)))
	if err == nil { // it was a joined site
		return []string{c.linkAccount(site)}
	}
	for _, name := range slices.Sorted(maps.Keys(c.users.Keys)) {
		trusted, err := os.ReadFile(filepath.Join(c.Dir, name, allinone.FileCA))
		_, inUse := c.Plan.Machines[name]
		wasAtSite := err == nil && bytes.HasPrefix(trusted, ca)
		if wasAtSite && !inUse {
			keys = append(keys, c.users.Keys[name]...)
		}
	}
	return keys
}
