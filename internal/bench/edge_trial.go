package bench

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/examples/functions/standin"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/nodeagent/noded"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// The rivals at an edge site.
const (
	edgeOnly = "edge only"
	hubOnly  = "hub only"
	byHand   = "by hand"
)

func edgeContenders() []string { return []string{edgeOnly, hubOnly, byHand, ours} }

// siteOf names a contender's site and its zone.
func siteOf(contender string) string { return "site-" + strings.ReplaceAll(contender, " ", "-") }

const (
	hubZone      = "core" // the data center
	edgeTenant   = "bench"
	edgeMemoryMB = 128
)

// edgeTrial is one run of a scene. Each contender has a site, a link and functions to itself. They share the hub, which
// has slots for all.
type edgeTrial struct {
	scene     edgeScene
	functions string // see Testbed.Functions
	log       *slog.Logger
	progress  func(share float64)

	token    string
	links    []*relay.Relay
	clusters []*daemons.Cluster // the hub, then the sites
	// atEdge and atHub are the pinned functions of each contender. Rubato's are one function without a pin.
	atEdge, atHub []*Load
}

// edgeRun is the outcome of a trial. Its lists are by contender.
type edgeRun struct {
	calls  [][]Call  // after the warm-up
	linkMB []float64 // including the warm-up, like cpu
	cpu    HostCPU
}

// meterLinks returns a function that reports the MB on each contender's links from now on.
func meterLinks(links []*relay.Relay, perContender int) func() []float64 {
	var before []int64
	for _, l := range links {
		before = append(before, l.Bytes())
	}
	return func() []float64 {
		mb := make([]float64, len(links)/perContender)
		for i, l := range links {
			mb[i/perContender] += float64(l.Bytes()-before[i]) / 1e6
		}
		return mb
	}
}

func (t *edgeTrial) run(ctx context.Context, seed uint64, warmUp, duration time.Duration) (_ edgeRun, err error) {
	dir, err := os.MkdirTemp("", "rubato-bench-*")
	if err != nil {
		return edgeRun{}, err
	}
	defer func() { err = errors.Join(err, t.stop(), os.RemoveAll(dir)) }()
	t.token = crand.Text()
	c := &Client{
		hc:     newHTTPClient(),
		tokens: map[string]string{edgeTenant: t.token},
	}
	defer c.hc.CloseIdleConnections()
	if err := t.start(ctx, dir, c); err != nil {
		return edgeRun{}, err
	}
	from, to := warmUp+duration/4, warmUp+duration/2 // of the outage
	arrivals := t.arrivals(rand.New(rand.NewPCG(seed, 0)), warmUp+duration, from, to)
	var changing sync.WaitGroup
	defer changing.Wait()
	if t.scene.outage != nil {
		changing.Go(func() { t.disturb(ctx, from, to) })
	}
	before, linkMB := ReadCPU(), meterLinks(t.links, 1)
	calls := c.Replay(ctx, arrivals, func(done int) { t.progress(float64(done) / float64(len(arrivals))) })
	if ctx.Err() != nil {
		return edgeRun{}, context.Cause(ctx)
	}
	return edgeRun{byGateway(calls, len(c.gateways), warmUp), linkMB(), before.Since()}, nil
}

// start starts the hub and the sites, and deploys the functions. It returns when all pinned ones can be called.
func (t *edgeTrial) start(ctx context.Context, dir string, c *Client) (err error) {
	hub := t.options(dir, hubZone, "core", len(edgeContenders())*edgeSlots*2, 1)
	if hub.Leaves, err = freeport.Port(); err != nil {
		return err
	}
	if err := t.up(ctx, hub); err != nil {
		return err
	}
	for _, name := range edgeContenders() {
		ln, err := freeport.Listen()
		if err != nil {
			return err
		}
		link := relay.New(ln, net.JoinHostPort("127.0.0.1", strconv.Itoa(hub.Leaves)))
		t.links = append(t.links, link)
		link.SetShape(edgeLink(0)) // the code is copied at full speed
		o := t.options(dir, siteOf(name), "edge", edgeSlots, edgeRunFactor)
		o.Site, o.Coordinators, o.Hub = siteOf(name), 0, servers.Hub{Addresses: []string{link.Addr()}}
		if err := t.up(ctx, o); err != nil {
			return err
		}
		c.gateways = append(c.gateways, t.clusters[len(t.clusters)-1].GatewayURL(o.Site))
	}
	err = t.deploy(ctx, c)
	t.restoreLinks()
	return err
}

func (t *edgeTrial) up(ctx context.Context, o daemons.Options) error {
	cl, err := daemons.Up(ctx, o)
	if err == nil {
		t.clusters = append(t.clusters, cl)
	}
	return err
}

// options describes a zone with one node. A call that waits takes a whole slot there, as one that computes would.
func (t *edgeTrial) options(dir, zone, tier string, slots int, runFactor float64) daemons.Options {
	o := daemons.DefaultOptions(filepath.Join(dir, zone), t.log)
	o.Zones, o.Nodes, o.Schedulers, o.Coordinators = []daemons.ZoneSpec{{Name: zone, Tier: tier, Region: zone}}, 1, 1, 1
	o.Zone.Gateway.Auth, o.Zone.Gateway.Tokens = "on", []gateway.Token{{Token: t.token, Tenant: edgeTenant, Operator: true}}
	n := &o.Node.Node.Node
	n.Slots, n.Cores, n.MemoryMB, n.ByUse = slots, float64(slots), 2*slots*edgeMemoryMB, false
	n.Express = false // a call above the slots would slow down no other
	o.Node.NoPrestart = true
	app := t.scene.app
	app.RunFactor = runFactor
	o.Node.Hook = placedRuntime{env: map[string]string{standin.Variable: app.Encode()}}.hook
	return o
}

// placedRuntime starts the stand-in application with the speed or the cores of its node.
type placedRuntime struct {
	sandbox.Runtime
	env   map[string]string
	cores *Shared // nil: calls do not slow each other down
}

// hook puts a copy of r around a node's process runtime.
func (r placedRuntime) hook(d noded.Deps) noded.Deps {
	r.Runtime = d.Runtimes[api.RuntimeProcess]
	d.Runtimes = map[api.Runtime]sandbox.Runtime{api.RuntimeProcess: r}
	return d
}

func (r placedRuntime) Capabilities() []string {
	if c, ok := r.Runtime.(sandbox.Capabilities); ok {
		return c.Capabilities()
	}
	return nil
}

func (r placedRuntime) Start(ctx context.Context, fn *api.Function, artifact string,
	out sandbox.Output) (sandbox.Sandbox, error) {
	placed := *fn
	placed.Env = r.env
	sb, err := r.Runtime.Start(ctx, &placed, artifact, out)
	if err != nil || r.cores == nil {
		return sb, err
	}
	return &computingSandbox{sb, r.cores}, nil
}

func (t *edgeTrial) deploy(ctx context.Context, c *Client) error {
	var loads []*Load
	function := func(name string, pin ...string) *Load {
		l := &Load{Function: name, Tenant: edgeTenant, MemoryMB: edgeMemoryMB}
		l.Settings = map[string]any{"sites": pin, "affinity_from": "header:" + standin.CustomerHeader}
		loads = append(loads, l)
		return l
	}
	for _, name := range edgeContenders() {
		site := siteOf(name)
		if name == ours {
			l := function(site)
			t.atEdge, t.atHub = append(t.atEdge, l), append(t.atHub, l)
			continue
		}
		t.atEdge, t.atHub = append(t.atEdge, function(site, site)), append(t.atHub, function(site+"-hub", hubZone))
	}
	deadline := time.Now().Add(time.Minute)
	for err := c.deployAll(ctx, loads, t.functions); err != nil; err = c.deployAll(ctx, loads, t.functions) {
		// On a busy host, a new site's first request to the hub can time out.
		if !errors.As(err, new(unavailableError)) || time.Now().After(deadline) || Pause(ctx, time.Second) != nil {
			return err
		}
	}
	deadline = time.Now().Add(time.Minute)
	for site, l := range t.atHub[:len(t.atHub)-1] { // the coordinator has to plan a share first
		a := &Arrival{zone: site, Load: l, Path: "/"}
		for call := c.Send(ctx, a); !call.OK; call = c.Send(ctx, a) {
			if Pause(ctx, 10*pollInterval) != nil || time.Now().After(deadline) {
				return fmt.Errorf("function %s cannot be called at its site: %s", l.Function, call.Body)
			}
		}
	}
	return nil
}

// arrivals returns the same Poisson arrivals for every contender. The link has its outage between from and to.
func (t *edgeTrial) arrivals(rng *rand.Rand, length, from, to time.Duration) (out []Arrival) {
	noise := make([]byte, 1<<20)
	_, _ = crand.Read(noise) // it never fails
	bodies, names := string(noise), edgeContenders()
	for s := rng.ExpFloat64() / t.scene.perS; s < length.Seconds(); s += rng.ExpFloat64() / t.scene.perS {
		r, at := t.scene.draw(rng), time.Duration(s*float64(time.Second))
		offset := rng.IntN(len(bodies) - r.bytes) // a link must not compress a body by an earlier one
		a := Arrival{
			At: at, Path: r.path, Payload: bodies[offset:][:r.bytes], workMs: hubRunMs, customer: r.customer,
			Header: http.Header{"Content-Type": {"image/jpeg"}, standin.ResponseHeader: {strconv.Itoa(r.responseBytes)}},
		}
		inOutage := t.scene.outage != nil && at >= from+byHandLag && at < to+byHandLag
		for _, a := range mirror(rng, []Arrival{a}, len(names)) {
			a.Load = t.atHub[a.zone]
			if name := names[a.zone]; name == edgeOnly || name == byHand && (r.heavy || inOutage) {
				a.Load = t.atEdge[a.zone]
			}
			out = append(out, a)
		}
	}
	return out
}

// disturb gives all links their outage.
func (t *edgeTrial) disturb(ctx context.Context, from, to time.Duration) {
	if Pause(ctx, from) != nil {
		return
	}
	for _, l := range t.links {
		t.scene.outage(l)
	}
	_ = Pause(ctx, to-from) // the links recover either way
	t.restoreLinks()
}

// restoreLinks gives all links the scene's normal speed.
func (t *edgeTrial) restoreLinks() {
	for _, l := range t.links {
		l.Cut(false)
		l.SetShape(edgeLink(t.scene.mbps))
	}
}

// stop shuts down the sites, and then the hub.
func (t *edgeTrial) stop() error {
	errs := make([]error, max(len(t.clusters), 1))
	var sites sync.WaitGroup
	for i := 1; i < len(t.clusters); i++ {
		sites.Go(func() { errs[i] = t.clusters[i].Down() })
	}
	sites.Wait()
	for _, l := range t.links {
		l.Close()
	}
	if len(t.clusters) > 0 {
		errs[0] = t.clusters[0].Down()
	}
	return cmp.Or(errs...)
}
