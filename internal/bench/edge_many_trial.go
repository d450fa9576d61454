package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/quota"
	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

const (
	manySiteSlots, manyHubSlots = 2, 8
	// manyStagger separates the contenders' copies of a call. They would otherwise always meet on the host's cores.
	manyStagger = time.Second
)

// manyTrial is one run of ManyScene. The daemons are processes, and each contender has its own sites and links.
type manyTrial struct {
	*EdgeOptions
	progress  func(share float64)
	noSharing bool
	anywhere  bool // the functions are deployed as with --anywhere

	cgroups quota.Cgroups
	client  Client       // with the gateways of the sites
	places  []*processes // the hub, then the sites
	links   []*relay.Relay
}

func (t *manyTrial) run(ctx context.Context, seed uint64) (_ edgeRun, err error) {
	defer func() { err = errors.Join(err, t.stop(ctx)) }()
	loads := manyLoads()
	var sites []string
	for _, name := range manyContenders() {
		sites = append(sites, manySitesOf(name)...)
	}
	if err := t.start(ctx, sites, loads); err != nil {
		return edgeRun{}, err
	}
	arrivals, err := t.prepare(ctx, planMany(rand.New(rand.NewPCG(seed, 0)), t.WarmUp+t.Duration), loads)
	if err != nil {
		return edgeRun{}, err
	}
	before, linkMB := ReadCPU(), meterLinks(t.links, manySites)
	calls := t.replay(ctx, arrivals)
	if ctx.Err() != nil {
		return edgeRun{}, context.Cause(ctx)
	}
	run := edgeRun{calls: make([][]Call, len(manyContenders())), cpu: before.Since(), linkMB: linkMB()}
	for _, c := range calls {
		if i := c.Arrival.zone / manySites; c.Arrival.At >= t.WarmUp+time.Duration(i)*manyStagger {
			run.calls[i] = append(run.calls[i], c)
		}
	}
	if len(run.calls[0]) == 0 {
		return edgeRun{}, errors.New("no call arrived during the measurement: increase the duration")
	}
	return run, nil
}

// replay slows the links down, and sends the calls.
func (t *manyTrial) replay(ctx context.Context, arrivals []Arrival) []Call {
	for _, l := range t.links {
		l.SetShape(edgeLink(manyMbps))
	}
	return t.client.Replay(ctx, arrivals, func(done int) { t.progress(float64(done) / float64(len(arrivals))) })
}

// start starts the hub and the sites. When it returns, all have the functions, and none has run them.
func (t *manyTrial) start(ctx context.Context, sites []string, loads []*Load) error {
	t.client.hc = newHTTPClient()
	port, err := freeport.Port()
	if err != nil {
		return err
	}
	t.cgroups, err = quota.Locate(fmt.Sprint("rubato-bench-edge-", port))
	if err == nil {
		err = t.cgroups.Create(slices.Repeat([]float64{manySiteCores}, len(sites)))
	}
	if err != nil {
		return fmt.Errorf("CPU quotas need root and cgroups: %w", err)
	}
	hub, err := t.startPlace(ctx, servers.Config{Domain: api.HubName, Ports: servers.Ports{Leaf: port}}, quota.Unlimited)
	if err != nil {
		return err
	}
	for i, site := range sites {
		ln, err := freeport.Listen()
		if err != nil {
			return err
		}
		link := relay.New(ln, fmt.Sprint("127.0.0.1:", port))
		t.links = append(t.links, link)
		link.SetShape(edgeLink(0)) // the code is copied at full speed
		cfg := servers.Config{Domain: site, Hub: servers.Hub{Addresses: []string{link.Addr()}}}
		gateway, err := t.startPlace(ctx, cfg, quota.Node(i))
		if err != nil {
			return err
		}
		t.client.gateways = append(t.client.gateways, gateway)
	}
	all := Client{hc: t.client.hc, gateways: append([]string{hub}, t.client.gateways...)}
	err = all.deployAll(ctx, loads, t.Functions)
	if err != nil || !t.anywhere {
		return err
	}
	for _, l := range loads {
		_, err = request(ctx, all.hc, http.MethodPut, hub+"/v1/functions/"+l.Function+"/anywhere", "", nil)
		if err != nil {
			return err
		}
	}
	return nil
}

// startPlace starts the hub or a site, with one node in a cgroup. It returns the gateway.
func (t *manyTrial) startPlace(ctx context.Context, cfg servers.Config, cgroup string) (string, error) {
	p, err := newProcesses(t.client.hc)
	if err != nil {
		return "", err
	}
	t.places = append(t.places, p)
	p.program = cmp.Or(t.Binary, p.program)
	p.nodePrefix = t.cgroups.Inside(cgroup)
	cfg.Dir, cfg.Listen, cfg.Name = p.dir, "127.0.0.1", cfg.Domain
	if err := p.startServersWith(ctx, cfg, slog.New(slog.DiscardHandler)); err != nil {
		return "", err
	}
	site, zone, tier, slots := cfg.Domain, cfg.Domain, api.TierEdge, manySiteSlots
	if cfg.Domain == api.HubName {
		site, zone, tier, slots = "", hubZone, api.TierCore, manyHubSlots
		if _, err := p.coordinator(ctx); err != nil {
			return "", err
		}
	}
	more := ""
	if t.noSharing {
		more = ", scheduler: {forward_by_proofs: false}"
	}
	leader, err := p.daemon(ctx, "zone", zone+"-s1", fmt.Sprintf(
		"site: %q\nzone: {zone: %s, tier: %s, name: s1, dir: %q%s}\netcd: {endpoints: [%q]}\ngateway: {auth: \"off\"}",
		site, zone, tier, filepath.Join(p.dir, "s1"), more, p.etcdURL))
	if err != nil {
		return "", err
	}
	_, err = p.daemon(ctx, "node", zone+"-n1", fmt.Sprintf(
		"site: %q\nnode: {zone: %s, name: %[2]s-n1, dir: %q, node: {slots: %d, memory_mb: %d, by_use: true}}",
		site, zone, filepath.Join(p.dir, "n1"), slots, slots*1024))
	return leader.url, err
}

// prepare returns the arrivals of all contenders, and stores each input at the site of its call.
func (t *manyTrial) prepare(ctx context.Context, plan []manyCall, loads []*Load) (arrivals []Arrival, _ error) {
	uploads, ctx := errgroup.WithContext(ctx)
	uploads.SetLimit(len(t.links))
	for n, c := range plan {
		for i := range manyContenders() {
			a := Arrival{
				At: c.at + time.Duration(i)*manyStagger, zone: i*manySites + c.site, Load: loads[i*manyFunctions+c.function],
				Payload: c.payload,
			}
			if c.input != nil {
				a.Input = fmt.Sprintf("input-%d-%d", n, i)
				content := append(slices.Clip(c.input), byte(i)) // or the hub would have it from another contender
				uploads.Go(func() error {
					url := t.client.gateways[a.zone] + "/v1/objects/" + a.Input
					_, err := request(ctx, t.client.hc, http.MethodPut, url, "", content)
					return err
				})
			}
			arrivals = append(arrivals, a)
		}
	}
	slices.SortStableFunc(arrivals, func(a, b Arrival) int { return cmp.Compare(a.At, b.At) })
	return arrivals, uploads.Wait()
}

func (t *manyTrial) stop(ctx context.Context) error {
	var stopping errgroup.Group
	for _, p := range t.places {
		stopping.Go(p.stop)
	}
	err := stopping.Wait()
	for _, l := range t.links {
		l.Close()
	}
	return errors.Join(err, t.cgroups.Remove(ctx))
}
