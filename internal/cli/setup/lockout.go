package setup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// Lockout is a revocation with its consequences.
type Lockout struct {
	// Revocation may have more keys than one request takes: see Parts.
	api.Revocation
	// Machines lose their access.
	Machines []string
	// Servers must enforce it.
	Servers []string
	// Exposed are files of Machines whose content stays valid elsewhere.
	Exposed []string
	// Limits say what it does not contain.
	Limits []string
	// Repeated means that the site was revoked before. It has left the plan, so its machines are not known.
	Repeated bool
}

// Parts returns the revocation in parts that one request each can take.
func (l *Lockout) Parts() (parts []api.Revocation) {
	if len(l.Keys) == 0 {
		return []api.Revocation{l.Revocation}
	}
	for keys := range slices.Chunk(l.Keys, api.MaxRevokedKeys) {
		part := l.Revocation
		part.Keys = keys
		parts = append(parts, part)
	}
	return parts
}

// LockOutMachine plans the revocation of a machine or a pool. reports are the machines that run now.
func (c *Cluster) LockOutMachine(name string, reports []api.Machine) (*Lockout, error) {
	p := c.Plan
	if _, known := p.Machines[name]; !known {
		return nil, fmt.Errorf("%w: %s has no machine %q. For one of a pool or a Helm release, name that entry",
			api.ErrInvalid, filepath.Join(c.Dir, admin, filePlan), name)
	}
	place := p.place(name)
	if p.IsJoined(place) {
		return nil, fmt.Errorf(`%w: the machines of the joined site %s share one file: use "rubato revoke site %[2]s"`,
			api.ErrInvalid, place)
	}
	l := c.lockout(func(other string) bool { return p.directory(other) == p.directory(name) })
	l.Machine = name
	if m := p.Machines[name]; m.Pool || m.Release != "" {
		l.Limits = append(l.Limits, "All machines or pods of "+name+" share their users, so all of them are locked out.")
	}
	isServer := slices.Contains(p.serversOf(place), name)
	// A machine that has lost its scheduler in its site.yaml may still have the certificate of one.
	wasScheduler := slices.Contains(p.Machines[name].Roles, allinone.RoleScheduler)
	if isServer || wasScheduler {
		l.Limits = append(l.Limits, fmt.Sprintf("%s is NOT CONTAINED: etcd and the peer ports of these servers accept "+
			"its certificate: %s. Block it there with a firewall.", name, p.serversThatTrust(place, l.Machines)))
	}
	if isServer {
		return l, c.checkQuorum(place, l.Machines, reports)
	}
	return l, nil
}

// serversThatTrust names the servers that trust the CA of a place, without some that are locked out. Each site trusts
// its own CA and the hub's: see Cluster.authority.
func (p *Plan) serversThatTrust(place string, without []string) string {
	places := []string{place}
	if place == "" {
		places = append(places, slices.Sorted(maps.Keys(p.Sites))...)
	}
	isLockedOut := func(name string) bool { return slices.Contains(without, name) }
	var groups []string
	for _, at := range places {
		names := slices.DeleteFunc(slices.Clone(p.serversOf(at)), isLockedOut)
		groups = append(groups, strings.Join(names, ", ")+" at "+cmp.Or(at, "the hub"))
	}
	return strings.Join(groups, "; ")
}

// LockOutSite plans the revocation of an edge site or a region. For a revoked one, it plans the same revocation again.
func (c *Cluster) LockOutSite(site string) (*Lockout, error) {
	p := c.Plan
	if p.Sites[site] == nil && slices.Contains(p.Revoked, site) {
		return c.lockOutAgain(site)
	}
	if p.Sites[site] == nil {
		return nil, fmt.Errorf("%w: %s has no site %q; its sites are: %s", api.ErrInvalid, c.Dir, site,
			cmp.Or(strings.Join(slices.Sorted(maps.Keys(p.Sites)), ", "), "none"))
	}
	if p.Control && slices.Equal(p.Regions, []string{site}) {
		return nil, fmt.Errorf("%w: %s is the only region: add another one first", api.ErrInvalid, site)
	}
	l := c.lockout(func(name string) bool { return p.place(name) == site })
	l.Site, l.Zones = site, slices.Sorted(maps.Keys(p.zonesOf(site)))
	if p.IsJoined(site) { // none of its files is valid elsewhere
		l.Keys, l.Servers, l.Exposed, l.Limits = []string{c.linkAccount(site)}, p.Servers, nil, nil
	}
	names := slices.Clone(p.hostsOf(site))
	for _, name := range p.gateways(site) {
		names = append(names, p.Machines[name].Address)
	}
	l.Limits = append(l.Limits, "Callers trust its certificates for "+strings.Join(names, ", ")+" until they expire.")
	return l, nil
}

// lockOutAgain joins the recorded parts of a site's revocation.
func (c *Cluster) lockOutAgain(site string) (*Lockout, error) {
	all, err := c.Revocations()
	if err != nil {
		return nil, err
	}
	l := &Lockout{Repeated: true, Servers: c.enforcers(nil)}
	l.Site = site
	for _, part := range all {
		if part.Site == site {
			l.Zones = part.Zones
			l.Keys = append(l.Keys, part.Keys...)
		}
	}
	if len(l.Keys) == 0 {
		return nil, fmt.Errorf("%w: %s is revoked, but %s has no keys of a site with that name", api.ErrInvalid, site, c.Dir)
	}
	if slices.Contains(l.Keys, c.linkAccount(site)) { // it was a joined site
		l.Servers = c.Plan.Servers
	}
	return l, nil
}

// LockOutEarlier plans the revocation of all users from before the last Renew. Machines are those that do not report a
// newer one.
func (c *Cluster) LockOutEarlier(reports []api.Machine) (*Lockout, error) {
	if c.users.Renewed.IsZero() {
		return nil, fmt.Errorf(`%w: run "rubato init renew" and copy the files first`, api.ErrInvalid)
	}
	l := &Lockout{Servers: c.enforcers(nil)}
	l.BeforeMs = c.users.Renewed.Truncate(time.Second).UnixMilli()
	renewed := map[string]bool{}
	for name, m := range c.Plan.Machines {
		renewed[name] = m.Pool || c.Plan.IsJoined(c.Plan.place(name)) // those of a pool report under other names
	}
	for _, m := range reports {
		if !c.Plan.IsJoined(c.Plan.Zones[m.Zone].Site) {
			renewed[m.Name] = m.Credentials != nil && m.Credentials.IssuedMs >= l.BeforeMs
		}
	}
	maps.DeleteFunc(renewed, func(_ string, is bool) bool { return is })
	l.Machines = slices.Sorted(maps.Keys(renewed))
	return l, c.checkQuorum("", l.Machines, reports)
}

// lockout collects the users and files of some machines.
func (c *Cluster) lockout(includes func(name string) bool) *Lockout {
	l := &Lockout{}
	for _, name := range c.Plan.names() {
		if includes(name) {
			c.recordUsers(name)
			l.Machines = append(l.Machines, name)
			l.Keys = append(l.Keys, c.users.Keys[name]...)
		}
	}
	l.Servers = c.enforcers(l.Machines)
	for _, secret := range []struct {
		file string
		has  func(name string) bool
	}{{allinone.FileTokens, c.hasTokens}, {keyring.File, c.hasKey}, {keyring.HubFile, c.hasHubKey}} {
		if slices.ContainsFunc(l.Machines, secret.has) {
			l.Exposed = append(l.Exposed, secret.file)
		}
	}
	if !c.users.Complete {
		l.Limits = append(l.Limits, `Users that releases up to 0.6.0 have replaced were not recorded, and stay `+
			`valid: see "rubato revoke earlier --help".`)
	}
	return l
}

// enforcers returns the servers that accept the cluster's users, without some that are locked out.
func (c *Cluster) enforcers(without []string) []string {
	return slices.DeleteFunc(c.Plan.names(), func(name string) bool {
		place := c.Plan.place(name)
		return c.Plan.IsJoined(place) || !slices.Contains(c.Plan.serversOf(place), name) ||
			slices.Contains(without, name) || slices.Contains(c.users.Revoked, name)
	})
}

// checkQuorum fails unless most servers of a place remain. At the hub, only those count whose coordinator reports.
func (c *Cluster) checkQuorum(place string, lost []string, reports []api.Machine) error {
	all, left := c.Plan.serversOf(place), 0
	for _, name := range c.enforcers(lost) {
		runs := slices.ContainsFunc(reports, func(m api.Machine) bool { return m.Name == name && m.Zone == "" })
		if slices.Contains(all, name) && (runs || place != "") {
			left++
		}
	}
	if left > len(all)/2 {
		return nil
	}
	advice := "Bring the others up with valid files first"
	if place != "" {
		advice = fmt.Sprintf(`To lock out all of them, use "rubato revoke site %s"`, place)
	} else if len(all) == 1 {
		advice = "The hub's only server cannot be locked out"
	}
	return fmt.Errorf("%w: without %s, %d of the %d servers of %s would remain, which is no quorum. %s", api.ErrInvalid,
		strings.Join(lost, ", "), left, len(all), cmp.Or(place, "the hub"), advice)
}

// Revoked records a lockout that the hub has stored. A site leaves the plan. A machine stays, and Renew makes the files
// for its replacement.
func (c *Cluster) Revoked(l *Lockout) error {
	err := c.recordRevocations(l.Parts())
	if err != nil || l.Repeated {
		return err
	}
	switch p := c.Plan; {
	case l.BeforeMs != 0:
		c.users.Complete = true
	case l.Site == "":
		c.users.Revoked = append(c.users.Revoked, l.Machines...)
	default:
		for _, name := range l.Machines {
			delete(p.Releases, p.Machines[name].Release)
			delete(p.Machines, name)
		}
		maps.DeleteFunc(p.Zones, func(_ string, z Zone) bool { return z.Site == l.Site })
		delete(p.Sites, l.Site)
		delete(p.SiteHosts, l.Site)
		delete(p.Links, l.Site)
		for _, list := range []*[]string{&p.Regions, &p.Joined, &p.SecretSites, &p.TokenlessSites} {
			*list = slices.DeleteFunc(*list, func(site string) bool { return site == l.Site })
		}
		p.Revoked = slices.Compact(slices.Concat(p.Revoked, []string{l.Site}, l.Zones))
		return errors.Join(c.saveUsers(), c.savePlan(), c.saveClient(""))
	}
	return c.saveUsers()
}

// checkNotRevoked rejects the name of a revoked site or zone. Other zones remember its epochs, which a thief may have
// raised.
func (p *Plan) checkNotRevoked(name string) error {
	if slices.Contains(p.Revoked, name) {
		return fmt.Errorf("%w: %s is revoked: choose another name, such as %[2]s2", api.ErrInvalid, name)
	}
	return nil
}

// Avoiding removes the gateways of a machine or a site from a list of URLs, so that an operator's token does not go to
// a thief. If none remain, it takes those of the hub.
func (c *Cluster) Avoiding(gateways, lost string) string {
	hosts := slices.Clone(c.Plan.SiteHosts[lost])
	for name, m := range c.Plan.Machines {
		if name == lost || c.Plan.place(name) == lost {
			hosts = append(hosts, m.Address)
		}
	}
	ofHub, _ := c.Gateways("") // without them, the list stays
	for _, list := range [][]string{strings.Split(gateways, ","), ofHub} {
		list = slices.DeleteFunc(list, func(gateway string) bool {
			u, err := url.Parse(gateway)
			return err == nil && slices.Contains(hosts, u.Hostname())
		})
		if len(list) > 0 {
			return strings.Join(list, ",")
		}
	}
	return gateways
}
