// Package setup generates the files of a cluster's machines: configuration, certificates, tokens and NATS users. Its
// output has a directory for each machine, which the operator copies there, and the directory "admin" with the signing
// keys. `rubato init` calls it. It does not use the network.
package setup

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nkeys"
	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// Files of the directory "admin". Keep them private. The other files are named by package allinone.
const (
	admin        = "admin"
	filePlan     = "cluster.yaml"
	fileCAKey    = "ca.key"
	fileAccount  = "nats-account.seed"
	fileOperator = "admin.creds" // an unrestricted NATS user
)

// Cluster is a directory with the files of a cluster.
type Cluster struct {
	Dir  string
	Plan *Plan
	// New are the added machines, and Changed the existing ones that have new files and must restart. Renamed have new
	// names in their certificates, which need no restart. ByHand need the setting ports.sites, but their site.yaml is
	// not here.
	New, Changed, Renamed, ByHand []string
	// NewKey: the key for secrets was just created. Keyless are the machines that must no longer have it.
	NewKey  bool
	Keyless []string
	// NewHubKey: the hub key was just created. Withdrawn has other files, and the machines that must no longer have them.
	NewHubKey bool
	Withdrawn map[string][]string
	// Register stores a joined site at the hub. Add calls it, without tenants, before it writes any file.
	Register func(api.Site) error

	hub        []string // addresses for the servers of new sites
	ca         *authority
	nats       *identities
	now        time.Time
	validity   time.Duration
	tokens     []byte
	users      issued
	siteTenant string // see Join
}

// Exists reports whether dir has a cluster.
func Exists(dir string) bool { return exists(filepath.Join(dir, admin, filePlan)) }

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// path returns the path of one of a machine's files.
func (c *Cluster) path(name, file string) string {
	return filepath.Join(c.Dir, c.Plan.directory(name), file)
}

// Create makes the files of a new cluster in dir. Machines' certificates expire after validity.
func Create(dir string, p *Plan, now time.Time, validity time.Duration) (*Cluster, error) {
	if Exists(dir) {
		return nil, fmt.Errorf(`%w: %s already contains a cluster: use "rubato init add" to add `+
			"machines", api.ErrInvalid, dir)
	}
	c := &Cluster{Dir: dir, Plan: p, New: p.names(), now: now, validity: validity, users: issued{Complete: true}}
	var err error
	if c.ca, err = newAuthority("cluster", now); err != nil {
		return nil, fmt.Errorf("setup authority: %w", err)
	}
	var accounts []byte
	if c.nats, accounts, err = newIdentities(); err != nil {
		return nil, fmt.Errorf("setup NATS accounts: %w", err)
	}
	seed, err := c.nats.account.Seed()
	if err != nil {
		return nil, err
	}
	key, err := encodeKey(c.ca.key)
	if err != nil {
		return nil, err
	}
	var token string
	token, c.tokens = newTokens(allinone.FirstTenant)
	ca := encode("CERTIFICATE", c.ca.cert.Raw)
	if err := c.write(admin, map[string][]byte{
		allinone.FileCA: ca, fileCAKey: key, fileAccount: seed, allinone.FileAccounts: accounts,
		allinone.FileTokens: c.tokens,
	}); err != nil {
		return nil, err
	}
	if err := errors.Join(c.ensureKey(), c.ensureHubKey(), c.renewOperator()); err != nil {
		return nil, err
	}
	for _, name := range p.Servers { // for its regions
		c.hub = append(c.hub, net.JoinHostPort(p.Machines[name].Address, strconv.Itoa(SitesPort)))
	}
	if err := c.machines(p.names(), true); err != nil {
		return nil, err
	}
	return c, errors.Join(c.saveClient(token), c.savePlan()) // the plan marks it as complete
}

// newTokens returns an operator's token, and a tokens file with it.
func newTokens(tenant string) (token string, file []byte) {
	random := make([]byte, 16)
	_, _ = rand.Read(random) // never fails
	token = hex.EncodeToString(random)
	return token, fmt.Appendf(nil, "# {token: at least 16 characters, tenant: name, operator: true or false}\n"+
		"# Keys for chat UIs go at the end, after a line \"---\": {token, tenant, call_only: true}\n"+
		"- {token: %s, tenant: %s, operator: true, access_key: %s}\n", token, tenant, rand.Text())
}

// Open reads the files of a cluster.
func Open(dir string, now time.Time, validity time.Duration) (*Cluster, error) {
	c := &Cluster{Dir: dir, now: now, validity: validity}
	var errs []error
	read := func(name string) []byte {
		b, err := os.ReadFile(filepath.Join(dir, admin, name))
		if err != nil {
			errs = append(errs, err)
		}
		return b
	}
	plan, ca, key, seed := read(filePlan), read(allinone.FileCA), read(fileCAKey), read(fileAccount)
	c.tokens = read(allinone.FileTokens)
	if err := errors.Join(errs...); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf(`%w: %s is not a cluster directory of "rubato init": %w`, api.ErrInvalid, dir, errs[0])
	} else if err != nil {
		return nil, err
	}
	var err error
	if c.Plan, err = readPlan(plan); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", api.ErrInvalid, filepath.Join(dir, admin, filePlan), err)
	}
	if c.ca, err = readAuthority(ca, key); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", api.ErrInvalid, filepath.Join(dir, admin, fileCAKey), err)
	}
	account, err := nkeys.FromSeed([]byte(strings.TrimSpace(string(seed))))
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", api.ErrInvalid, filepath.Join(dir, admin, fileAccount), err)
	}
	c.nats = &identities{account}
	_, err = readYAML(filepath.Join(dir, admin, fileUsers), &c.users)
	return c, err
}

// Add adds machines to the cluster: to an edge site, or where their zones are if place is empty. It also adds pools.
// hosts are extra names of the gateways at that place. Other machines keep their files, unless a site or hosts need a
// change.
func (c *Cluster) Add(place string, machines []Named, pools Pools, hosts ...string) error {
	servers := slices.Clone(c.Plan.Sites[place])
	zones := len(c.Plan.zonesOf(place))
	c.New, c.Changed, c.Renamed, c.ByHand = nil, nil, nil, nil
	if err := c.Plan.Add(place, machines); err != nil {
		return err
	}
	for _, m := range machines {
		if release := c.Plan.releaseAt(c.Plan.place(m.Name)); release != "" {
			return fmt.Errorf("%w: %s cannot reach the pods of release %s: add it to another edge site, with --site",
				api.ErrInvalid, m.Name, release)
		}
		c.New = append(c.New, m.Name)
	}
	if err := errors.Join(c.addHosts(place, hosts), c.Plan.checkDomains()); err != nil {
		return err
	}
	for _, pool := range [][2]string{{pools.Nodes, allinone.RoleNode}, {pools.Gateways, allinone.RoleScheduler}} {
		if pool[0] == "" {
			continue
		}
		name, err := c.Plan.AddPool(pool[0], pool[1])
		if err != nil {
			return err
		}
		c.New = append(c.New, name)
	}
	if c.Plan.IsJoined(place) {
		if err := c.register(place, len(servers) == 0); err != nil {
			return err
		}
	}
	if place != "" && len(servers) == 0 {
		if err := c.openHub(); err != nil {
			return err
		}
	}
	if err := c.machines(c.New, true); err != nil {
		return err
	}
	if len(servers) > 0 && zones < len(c.Plan.zonesOf(place)) && !c.Plan.IsJoined(place) { // for the link's permissions
		c.Changed = servers
		if err := c.machines(servers, false); err != nil {
			return err
		}
	}
	if err := c.machines(c.Renamed, false); err != nil {
		return err
	}
	restarts := func(name string) bool { return slices.Contains(c.Changed, name) }
	if slices.ContainsFunc(hosts, isWildcard) {
		changed, err := c.configureDomain(c.Renamed)
		if err != nil {
			return err
		}
		c.Changed = slices.Concat(c.Changed, slices.DeleteFunc(changed, restarts))
	}
	c.Renamed = slices.DeleteFunc(c.Renamed, restarts)
	return errors.Join(c.savePlan(), c.saveClient(""))
}

// addHosts adds names to the gateways at the places of the new machines, or at one place if there are none. The other
// machines there need new certificates.
func (c *Cluster) addHosts(place string, hosts []string) error {
	if len(hosts) == 0 {
		return nil
	}
	places := []string{}
	for _, name := range c.New {
		places = append(places, c.Plan.place(name))
	}
	if len(places) == 0 {
		places = []string{place}
	}
	for _, p := range places {
		if err := c.Plan.addHosts(p, hosts); err != nil {
			return err
		}
	}
	for _, name := range c.Plan.names() {
		if slices.Contains(places, c.Plan.place(name)) && c.Plan.named(name) && !slices.Contains(c.New, name) {
			c.Renamed = append(c.Renamed, name)
		}
	}
	return nil
}

// Renew makes new certificates and NATS users for all machines, and gives them the tokens of the directory "admin".
// Their configuration stays as it is. A cluster without a key for secrets, or without a hub key, gets one.
func (c *Cluster) Renew() error {
	if err := errors.Join(c.ensureKey(), c.ensureHubKey(), c.renewOperator()); err != nil {
		return err
	}
	c.users.Renewed = c.now
	if err := c.machines(c.Plan.names(), false); err != nil {
		return err
	}
	if len(c.Demoted()) > 0 {
		return c.saveClient("") // without their gateways
	}
	return nil
}

// Demoted returns the machines that have just lost a scheduler's credentials, because their site.yaml lacks that role.
func (c *Cluster) Demoted() []string { return c.Withdrawn[allinone.FileScheduler] }

// machines writes the directories of machines, with site.yaml only if configure is set.
func (c *Cluster) machines(names []string, configure bool) error {
	accounts, err := os.ReadFile(filepath.Join(c.Dir, admin, allinone.FileAccounts))
	if err != nil {
		return err
	}
	for _, name := range names {
		files, err := c.files(name, accounts)
		if err != nil {
			return fmt.Errorf("setup %s: %w", name, err)
		}
		if configure {
			if files[fileSite], err = c.Plan.settings(name, c.hub).file(); err != nil {
				return err
			}
		}
		c.recordUsers(name) // an earlier release may have issued them
		if err := c.write(c.Plan.directory(name), files); err != nil {
			return err
		}
		c.recordUsers(name)
		c.users.Revoked = slices.DeleteFunc(c.users.Revoked, func(other string) bool { return other == name })
		if _, err := c.placeKey(name); err != nil {
			return err
		}
		if err := c.placeHubKey(name); err != nil {
			return err
		}
	}
	return c.saveUsers()
}

// files returns the secrets of a machine.
func (c *Cluster) files(name string, accounts []byte) (map[string][]byte, error) {
	m := c.Plan.Machines[name]
	place := c.Plan.place(name)
	serves, schedules := slices.Contains(c.Plan.serversOf(place), name), c.schedules(name)
	hosts := []string{m.Address, name, "localhost", "127.0.0.1", "::1"}
	for _, h := range c.Plan.serviceNames(name) {
		if !slices.Contains(hosts, h) {
			hosts = append(hosts, h)
		}
	}
	if serves || schedules {
		hosts = append(hosts, c.Plan.hostsOf(place)...)
	}
	ca, trusted, err := c.authority(place)
	if err != nil {
		return nil, err
	}
	cert, key, err := ca.issue(name, hosts, serves || schedules, c.now, c.validity)
	if err != nil {
		return nil, err
	}
	out := map[string][]byte{allinone.FileCA: trusted, allinone.FileCert: cert, allinone.FileKey: key}
	// The names have dots, which names of zones and machines cannot have. So no two users are the same.
	user := func(file, name string, r func(user string) *permissions) {
		creds, uerr := c.identitiesAt(place).user(name, r(name))
		out[file], err = creds, errors.Join(err, uerr)
	}
	if serves {
		out[allinone.FileAccounts] = accounts
		if place == "" {
			user(allinone.FileCoordinator, "coordinators", coordinatorPermissions)
		} else {
			user(allinone.FileHub, "site."+place, func(string) *permissions {
				return sitePermissions(place, c.Plan.zonesOf(place)).at(c.Plan, place)
			})
		}
	} else {
		err = c.withdraw(name, allinone.FileAccounts) // which marks a server for CheckServers
	}
	if schedules {
		if c.Plan.Tokenless(place) {
			err = errors.Join(err, c.withdraw(name, allinone.FileTokens))
		} else {
			out[allinone.FileTokens] = c.tokens
		}
		user(allinone.FileScheduler, schedulerUser(m.Zone), func(u string) *permissions {
			return schedulerPermissions(place, m.Zone, u).at(c.Plan, place)
		})
	} else {
		err = errors.Join(err, c.withdraw(name, allinone.FileTokens), c.withdraw(name, allinone.FileScheduler))
	}
	if slices.Contains(m.Roles, allinone.RoleNode) {
		nodes, err := c.nodesOf(name)
		if err != nil {
			return nil, err
		}
		user(allinone.FileNode, "node."+name, func(u string) *permissions {
			return nodePermissions(place, m.Zone, u, nodes...)
		})
	}
	if err == nil && c.Plan.IsJoined(place) {
		err = c.confine(name, out)
	}
	return out, err
}

// write puts files into a subdirectory of the cluster's directory. Only the owner may read them.
func (c *Cluster) write(subdir string, files map[string][]byte) error {
	dir := filepath.Join(c.Dir, subdir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for name, text := range files {
		if err := durable.Write(filepath.Join(dir, name), text); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) savePlan() error {
	text, err := yaml.Marshal(c.Plan)
	if err != nil {
		return err
	}
	return c.write(admin, map[string][]byte{filePlan: text})
}
