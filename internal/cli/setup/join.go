package setup

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/nats-io/nkeys"
	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

// A joined site shares no key with the rest of the cluster. It has one NATS account for its daemons, which the hub does
// not know, and one for its link. Their keys derive from that of the cluster's account, and never leave "admin".

// IsJoined reports whether a place is a joined site.
func (p *Plan) IsJoined(place string) bool { return slices.Contains(p.Joined, place) }

// Join makes the next Add of a new site create a joined one. tenant is that of the site's own token.
func (c *Cluster) Join(site, tenant string) error {
	switch {
	case c.Plan.IsJoined(site):
	case c.Plan.Sites[site] != nil:
		return fmt.Errorf("%w: site %s has the cluster's keys, so it cannot be confined: "+
			"add a new site, and revoke this one", api.ErrInvalid, site)
	default:
		c.Plan.Joined, c.siteTenant = append(c.Plan.Joined, site), tenant
	}
	return nil
}

// derive returns the identities of another account.
func (i *identities) derive(purpose string) *identities {
	secret, _ := i.account.Seed() // it was made with one
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(purpose))
	account, _ := nkeys.FromRawSeed(nkeys.PrefixByteAccount, mac.Sum(nil)) // the length is valid
	return &identities{account}
}

// identitiesAt returns those of the daemons at a place.
func (c *Cluster) identitiesAt(place string) *identities {
	if c.Plan.IsJoined(place) {
		return c.nats.derive("site " + place)
	}
	return c.nats
}

func (c *Cluster) linkIdentities(site string) *identities { return c.nats.derive("link " + site) }

// linkAccount returns api.Site.Account.
func (c *Cluster) linkAccount(site string) string {
	return servers.PublicKey(c.linkIdentities(site).account)
}

// Files of a joined site in the directory "admin".
func siteAccounts(site string) string { return "site-" + site + ".conf" }
func siteTokens(site string) string   { return "site-" + site + ".tokens.yaml" }

// Operator returns the file of an unrestricted NATS user of a place.
func (c *Cluster) Operator(place string) string {
	if c.Plan.IsJoined(place) {
		return filepath.Join(c.Dir, admin, "site-"+place+".creds")
	}
	return filepath.Join(c.Dir, admin, fileOperator)
}

// register stores a joined site at the hub, and then creates its files in "admin" if it is new.
func (c *Cluster) register(site string, isNew bool) error {
	if c.Register == nil {
		return fmt.Errorf(`%w: add to the joined site %s with "rubato init add --site %[2]s"`, api.ErrInvalid, site)
	}
	err := c.Register(api.Site{Account: c.linkAccount(site), Zones: slices.Sorted(maps.Keys(c.Plan.zonesOf(site)))})
	if err != nil || !isNew {
		return err
	}
	own := c.identitiesAt(site)
	accounts, err := own.serverConfig()
	if err != nil {
		return err
	}
	operator, err := own.user("admin", nil)
	if err != nil {
		return err
	}
	_, tokens := newTokens(c.siteTenant)
	return c.write(admin, map[string][]byte{
		siteAccounts(site): accounts, siteTokens(site): tokens, filepath.Base(c.Operator(site)): operator,
	})
}

// confine replaces those of a machine's files that would be valid outside its joined site.
func (c *Cluster) confine(name string, files map[string][]byte) (err error) {
	site := c.Plan.place(name)
	for file, own := range map[string]string{
		allinone.FileAccounts: siteAccounts(site), allinone.FileTokens: siteTokens(site),
	} {
		if files[file] != nil && err == nil {
			files[file], err = os.ReadFile(filepath.Join(c.Dir, admin, own))
		}
	}
	if files[allinone.FileHub] != nil && err == nil {
		files[allinone.FileHub], err = c.linkIdentities(site).user("site."+site, &permissions{
			publish: []string{wire.SubjectUp("*")}, subscribe: []string{wire.SubjectDown("*")}, linkOnly: true,
		})
	}
	if c.schedules(name) && err == nil {
		// Callers trust the hub's CA. So do etcd and all machines, hence no use as a client, and no name like
		// localhost.
		hosts := append([]string{c.Plan.Machines[name].Address}, c.Plan.hostsOf(site)...)
		cert, key, err := c.ca.issue(name, hosts, false, c.now, c.validity)
		files[allinone.FileGatewayCert], files[allinone.FileGatewayKey] = cert, key
		return err
	}
	return err
}

// siteToken returns the first token in the file of a joined site.
func (c *Cluster) siteToken(site string) (string, error) {
	var tokens []struct{ Token string }
	text, err := os.ReadFile(filepath.Join(c.Dir, admin, siteTokens(site)))
	if err == nil {
		err = yaml.Unmarshal(text, &tokens)
	}
	if len(tokens) == 0 {
		return "", err
	}
	return tokens[0].Token, err
}
