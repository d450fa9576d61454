package setup

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// Release is an installation of the Helm chart: the hub or an edge site, with one zone. The names of its pods, Services
// and Secrets follow from its name, here and in the chart.
type Release struct {
	Namespace string `yaml:"namespace"`
	Zone      string `yaml:"zone"`
}

const releaseServers = 3

// Release names are short enough for the names of all pods. Helm's own limit is 53.
var (
	releaseName   = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,28}[a-z0-9])?$`)
	namespaceName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
)

// serverSet is the name of a release's StatefulSet, of its headless Service, and of its servers' Secret and directory.
func serverSet(release string) string { return release + "-server" }

// NewReleasePlan makes the plan of a cluster whose hub is a release.
func NewReleasePlan(name string, r Release, hosts []string) (*Plan, error) {
	p := &Plan{Zones: map[string]Zone{}, Machines: map[string]Machine{}, AutoAsync: true, HomeZones: true}
	_, err := p.addRelease(name, r, "")
	return p, cmp.Or(err, p.addHosts("", hosts), p.checkDomains())
}

// addRelease adds the servers and the pools of a release, and returns their names.
func (p *Plan) addRelease(name string, r Release, place string) (added []string, err error) {
	r.Zone = cmp.Or(r.Zone, place, defaultZone)
	_, zoneExists := p.Zones[r.Zone]
	_, siteExists := p.Sites[place]
	var v api.Validator
	v.Require(releaseName.MatchString(name), "release %q: want 1-30 of a-z, 0-9 and '-', beginning with a letter", name)
	v.Require(namespaceName.MatchString(r.Namespace), "namespace %q: want 1-63 of a-z, 0-9 and '-'", r.Namespace)
	v.Require(!zoneExists, "zone %s already exists: choose another one with --zone", r.Zone)
	v.Require(!siteExists, "site %s already exists", place)
	if v.Add(api.CheckName("zone", r.Zone)); v.Err() != nil {
		return nil, v.Err()
	}
	var pods []Named
	for i := range releaseServers {
		pod := fmt.Sprintf("%s-%d", serverSet(name), i)
		address := fmt.Sprintf("%s.%s.%s.svc", pod, serverSet(name), r.Namespace)
		pods = append(pods, Named{Zone: r.Zone, Name: pod, Address: address})
		added = append(added, pod)
	}
	if err := p.Add(place, pods); err != nil {
		return nil, err
	}
	if place == "" {
		p.Servers = firstServers(pods)
	}
	for _, pod := range pods {
		p.Machines[pod.Name] = Machine{
			Address: pod.Address, Zone: r.Zone, Roles: []string{allinone.RoleScheduler}, Release: name,
		}
	}
	for _, role := range []string{allinone.RoleNode, allinone.RoleScheduler} {
		pool, err := p.AddPool(r.Zone, role)
		if err != nil {
			return nil, err
		}
		p.Machines[pool] = Machine{Zone: r.Zone, Roles: []string{role}, Pool: true, Release: name}
		added = append(added, pool)
	}
	if p.Releases == nil {
		p.Releases = map[string]Release{}
	}
	p.Releases[name] = r
	return added, nil
}

// directory returns the name of the directory with a machine's files. In a release, it is that of its Secret, which
// the servers share.
func (p *Plan) directory(name string) string {
	switch m := p.Machines[name]; {
	case m.Release == "":
		return name
	case !m.Pool:
		return serverSet(m.Release)
	case slices.Contains(m.Roles, allinone.RoleScheduler):
		return m.Release + "-gateway"
	default:
		return m.Release + "-node"
	}
}

// serviceNames returns the names under which a release's servers or gateways are reached in Kubernetes.
func (p *Plan) serviceNames(name string) (names []string) {
	m := p.Machines[name]
	if m.Release == "" || !p.named(name) {
		return nil
	}
	service := m.Release + "." + p.Releases[m.Release].Namespace
	names = []string{m.Release, service, service + ".svc", service + ".svc.cluster.local"}
	if !m.Pool {
		for _, server := range p.serversOf(p.place(name)) {
			names = append(names, p.Machines[server].Address)
		}
	}
	return names
}

// AddRelease adds a release as an edge site.
func (c *Cluster) AddRelease(name string, r Release, site string, hosts []string) (err error) {
	if c.New, err = c.Plan.addRelease(name, r, site); err != nil {
		return err
	}
	if err := cmp.Or(c.Plan.addHosts(site, hosts), c.Plan.checkDomains()); err != nil {
		return err
	}
	if err := c.openHub(); err != nil {
		return err
	}
	if err := c.machines(c.New, true); err != nil {
		return err
	}
	return errors.Join(c.savePlan(), c.saveClient(""))
}

// RenewRelease is Renew for one release. Its gateways also get the extra names in hosts.
func (c *Cluster) RenewRelease(name string, hosts []string) error {
	if err := c.Add(c.Plan.Zones[c.Plan.Releases[name].Zone].Site, nil, Pools{}, hosts...); err != nil {
		return err
	}
	if err := errors.Join(c.ensureKey(), c.ensureHubKey()); err != nil {
		return err
	}
	return c.machines(c.Plan.membersOf(name), false)
}

// releaseAt returns the release that has the servers of a site or of the hub, or "".
func (p *Plan) releaseAt(place string) (release string) {
	for _, server := range p.serversOf(place) {
		release = p.Machines[server].Release
	}
	return release
}

func (p *Plan) membersOf(release string) []string {
	return slices.DeleteFunc(p.names(), func(name string) bool { return p.Machines[name].Release != release })
}

// object is a Kubernetes object.
type object struct {
	APIVersion string            `yaml:"apiVersion"`
	Kind       string            `yaml:"kind"`
	Metadata   map[string]any    `yaml:"metadata"`
	Data       map[string]string `yaml:"data,omitempty"`
}

// secretKey matches the file names that can be keys of a Secret. It leaves out hidden files and editors' backups.
var secretKey = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]*$`)

// Secrets returns the manifests of a release's Secrets, each with all files of its directory.
func (c *Cluster) Secrets(release string, withNamespace bool) ([]byte, error) {
	namespace := c.Plan.Releases[release].Namespace
	var objects []object
	if withNamespace {
		objects = append(objects, object{"v1", "Namespace", map[string]any{"name": namespace}, nil})
	}
	var dirs []string
	for _, name := range c.Plan.membersOf(release) {
		dirs = append(dirs, c.Plan.directory(name))
	}
	for _, dir := range slices.Compact(dirs) {
		files, err := os.ReadDir(filepath.Join(c.Dir, dir))
		if err != nil {
			return nil, err
		}
		data := map[string]string{}
		for _, f := range files {
			if f.IsDir() || !secretKey.MatchString(f.Name()) {
				continue
			}
			b, err := os.ReadFile(filepath.Join(c.Dir, dir, f.Name()))
			if err != nil {
				return nil, err
			}
			data[f.Name()] = base64.StdEncoding.EncodeToString(b)
		}
		labels := map[string]string{"app.kubernetes.io/name": "rubato", "app.kubernetes.io/instance": release}
		objects = append(objects,
			object{"v1", "Secret", map[string]any{"name": dir, "namespace": namespace, "labels": labels}, data})
	}
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	for _, o := range objects {
		if err := e.Encode(o); err != nil {
			return nil, err
		}
	}
	err := e.Close()
	return out.Bytes(), err
}

// sitesHosts returns the names at which edge sites reach a hub in Kubernetes. Its pods' names are of no use outside.
func (p *Plan) sitesHosts(release string) ([]string, error) {
	hosts := slices.DeleteFunc(slices.Clone(p.Hosts), isWildcard)
	if len(hosts) == 0 {
		return nil, fmt.Errorf("%w: edge sites cannot reach the hub: first give it the name or address of its Service for "+
			`sites, with "rubato init kubernetes %s --host NAME"`, api.ErrInvalid, release)
	}
	return hosts, nil
}

// ReleasesOf returns the releases that have any of these machines.
func (p *Plan) ReleasesOf(machines []string) (releases []string) {
	for _, name := range machines {
		if r := p.Machines[name].Release; r != "" {
			releases = append(releases, r)
		}
	}
	slices.Sort(releases)
	return slices.Compact(releases)
}
