//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/base/hosts"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/cli/doctor"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/dashboard"
	"github.com/rubato-faas/rubato/internal/sandbox/s3cache"
)

func newUp() *cobra.Command {
	o := defaultUpOptions()
	cmd := &cobra.Command{
		Use: "up", Short: "Start a local cluster in one process",
		Long: `Start a complete cluster in this process, on loopback: NATS, etcd, three coordinators, and zones
with schedulers and nodes. It runs until interrupted. All state is in the --data directory, so functions,
objects and results persist across restarts. The first line of output is the dashboard URL (see "rubato
dashboard").

With --joined-sites, also start the edge sites shop1, shop2 and so on. They get only the tenants of --site-tenants,
and accept no deployments. "rubato site cut shop1" disconnects the first one from the hub, and "rubato site heal
shop1" reconnects it. --sites starts the unconfined sites site1, site2 and so on. See docs/concepts/places.md.

With --regions, the hub is only the control plane, and each region has one zone. The first region is 40 ms from
the hub, the second 80 ms, and so on. Their gateways have consecutive ports. "rubato site cut region1" cuts the
first one off.

With --zone-region, all zones are core zones of that region, and each rarely called function has its home in one.

Each function has a host name, such as http://shop.fn.localhost:7070/. Browsers and curl resolve these names
to this machine.

With --attach, the first gateway serves the models of Ollama, vLLM, llama.cpp and other OpenAI-compatible
servers at /v1/chat/completions, /v1/responses and /v1/messages. Each server becomes one more node of the
first zone.

Options follow the URL, after commas: memory=24GB is Ollama's memory for models, parallel=4 the concurrent
calls per model, key-file=FILE a file with the server's API key, name=NAME the name of its node, and each
alias=ALIAS=MODEL a further name for one of its models.

With --s3, nodes cache the objects of an S3 store for functions that are deployed with --s3 NAME. Options follow
the URL, after commas: ca-file=FILE is the store's CA, and each tenant=NAME allows one tenant (default: all).

With --broker, all zones and sites have a broker that "rubato source add" can name. The URL is
SCHEME://[USER:PASSWORD@]HOST[:PORT], with the scheme mqtt, kafka or nats, or with TLS mqtts, kafka+tls or
nats+tls. Further addresses and options follow it, after commas: password-file=FILE (other users of this machine
can see a password in the URL), ca-file=FILE, cert-file=FILE, key-file=FILE, server-name=NAME, Kafka's
mechanism=scram-sha-512, NATS's credentials-file=FILE, and each tenant=NAME or topic-prefix=PREFIX (default: all).

Authentication is off: anyone who can reach the port has full access.`,
		Example: "  rubato up\n  rubato up --data /tmp/rubato --zones 3 --nodes 8 --slots 2\n" +
			"  rubato up --attach gpu1:11434 --attach gpu2:11434,memory=24GB,parallel=4\n" +
			"  rubato up --s3 minio=http://127.0.0.1:9000\n" +
			"  rubato up --broker plant=mqtt://localhost:1883",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	f := cmd.Flags()
	f.StringVar(&o.data, "data", "rubato-data", "data directory, created if missing")
	f.StringVar(&o.listen, "listen", o.listen, "listen address of the first gateway")
	f.StringSliceVar(&o.hosts, "hosts", nil, "additional host names of the gateways, such as *.example.org")
	f.StringVar(&o.domain, "domain", o.domain, `serve each function at the host name NAME.DOMAIN ("": off)`)
	f.StringArrayVar(&o.attach, "attach", nil, "URL[,OPTION]... of a model server; repeatable")
	f.StringSliceVar(&o.origins, "model-origins", nil, "origins of web pages that may call the models (CORS)")
	f.StringArrayVar(&o.s3, "s3", nil, "NAME=URL[,OPTION]... of an S3 store; repeatable")
	f.StringArrayVar(&o.brokers, "broker", nil, "NAME=URL[,OPTION]... of an MQTT, Kafka or NATS broker; repeatable")
	f.IntVar(&o.zones, "zones", o.zones, "number of zones; the first is an edge zone, the others are core zones")
	f.StringVar(&o.zoneRegion, "zone-region", "", "make all zones core zones of this region, and turn on home zones")
	f.IntVar(&o.sites, "sites", 0, "number of unconfined edge sites, each with dedicated servers and one zone")
	f.IntVar(&o.joinedSites, "joined-sites", 0, "number of joined edge sites, each with dedicated servers and one zone")
	f.StringSliceVar(&o.siteTenants, "site-tenants", []string{"default"}, "tenants of the joined sites")
	f.IntVar(&o.regions, "regions", 0, "number of regions, each with dedicated servers and a delayed link to the hub")
	f.IntVar(&o.nodes, "nodes", o.nodes, "nodes per zone")
	f.IntVar(&o.slots, "slots", o.slots, "slots (concurrent calls) per node")
	f.IntVar(&o.memoryMB, "memory-mb", o.memoryMB, "sandbox memory per node, in MB")
	f.IntVar(&o.schedulers, "schedulers", o.schedulers, "schedulers per zone: one leader, the rest standbys")
	f.Float64Var(&o.linkMbps, "link-mbps", 0, "bandwidth from each node to the object store, in Mbit/s (0: unlimited)")
	f.StringVar(&o.policy, "policy", o.policy, "scheduling policy: "+strings.Join(policies, ", "))
	f.StringVar(&o.level, "log", o.level, "log level: debug, info, warn or error")
	complete(cmd, "policy", policies...)
	complete(cmd, "log", logLevels...)
	_ = cmd.MarkFlagDirname("data") // the flag exists
	return cmd
}

// check reports all wrong flags, each with the allowed values.
func (o *upOptions) check() error {
	var errs []error
	bad := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, usage(format, args...))
		}
	}
	between := func(flag string, n, low, high int) {
		bad(n >= low && n <= high, "--%s %d: want %d-%d", flag, n, low, high)
	}
	between("zones", o.zones, 1, 16)
	between("sites", o.sites, 0, 8)
	between("joined-sites", o.joinedSites, 0, 8)
	for _, tenant := range o.siteTenants {
		errs = append(errs, asUsage(api.CheckName("--site-tenants", tenant)))
	}
	between("regions", o.regions, 0, 5)
	between("nodes", o.nodes, 1, 64)
	between("schedulers", o.schedulers, 1, 5)
	between("slots", o.slots, 1, wire.MaxRunning)
	between("memory-mb", o.memoryMB, 1, 1<<20)
	bad(o.linkMbps >= 0, "--link-mbps %v: want 0 or more", o.linkMbps)
	bad(slices.Contains(policies, o.policy), "--policy %q: want one of %s", o.policy, strings.Join(policies, ", "))
	_, _, err := net.SplitHostPort(o.listen)
	bad(err == nil, "--listen %q: want host:port", o.listen)
	err = hosts.Check(o.hosts)
	bad(err == nil, "--hosts %v", err)
	err = hosts.CheckDomain(o.domain)
	bad(o.domain == "" || err == nil, "--domain %v", err)
	if o.zoneRegion != "" {
		named := api.CheckName("region", o.zoneRegion) == nil && o.zoneRegion != api.DefaultRegion
		bad(named, "--zone-region %q: want a name such as eu, other than %s", o.zoneRegion, api.DefaultRegion)
		bad(o.regions == 0, "--zone-region is for the zones of the hub, which has none with --regions")
	}
	bad(o.data != "", "--data: want a directory")
	if st, err := os.Stat(o.data); err == nil {
		bad(st.IsDir(), "--data %q: want a directory, not a file", o.data)
	}
	return errors.Join(errs...)
}

func (o *upOptions) cluster(log *slog.Logger) (daemons.Options, error) {
	opts := daemons.DefaultOptions("", log)
	dir, err := filepath.Abs(o.data)
	if err != nil {
		return opts, fmt.Errorf("resolve data directory: %w", err)
	}
	opts.Dir, opts.Listen, opts.Nodes, opts.Schedulers = dir, o.listen, o.nodes, o.schedulers
	opts.Zones = opts.Zones[:min(o.zones, 2)] // edge and core
	for i := 3; i <= o.zones; i++ {
		opts.Zones = append(opts.Zones, daemons.ZoneSpec{
			Name: fmt.Sprintf("core%d", i-1), Tier: "core", Region: fmt.Sprintf("region%d", i-1),
		})
	}
	if o.zoneRegion != "" {
		opts.Zone.Zone.Sched.HomeZones = true
		for i := range opts.Zones {
			opts.Zones[i] = daemons.ZoneSpec{Name: fmt.Sprint("core", i+1), Tier: "core", Region: o.zoneRegion}
		}
	}
	n := &opts.Node.Node.Node
	n.Slots, n.LinkMbps, n.MemoryMB = o.slots, o.linkMbps, o.memoryMB
	opts.Zone.Zone.Sched.Policy = o.policy
	opts.Zone.Gateway.Auth, opts.Zone.Gateway.Hosts = "off", o.hosts // the help text says so
	opts.Zone.Gateway.Domain = o.domain
	if err := o.addServers(&opts); err != nil {
		return opts, err
	}
	if opts.Node.S3Stores, err = parseStores(o.s3); err != nil {
		return opts, err
	}
	if opts.Zone.Brokers, err = parseBrokers(o.brokers); err != nil {
		return opts, err
	}
	for i := range o.joinedSites {
		opts.Links = append(opts.Links, linkAccount(joinedSiteName(i)))
	}
	if o.sites+o.joinedSites+o.regions > 0 {
		opts.Leaves, err = freeport.Port()
	}
	return opts, err
}

// addServers adds the model servers. All zones and sites share this machine, so all deny them to their functions.
func (o *upOptions) addServers(opts *daemons.Options) error {
	opts.Zone.Models.Origins = o.origins
	if err := opts.Zone.Models.Validate(); err != nil {
		return usage("--model-origins: %v", err)
	}
	list, err := parseAttachments(o.attach)
	if err != nil {
		return err
	}
	if opts.Attach, err = daemons.NameAttachments(list, "localhost"); err != nil {
		return asUsage(err)
	}
	for _, a := range opts.Attach {
		if err := a.Node(opts.Node, opts.Dir).Attach.Validate(); err != nil {
			return usage("--attach %s: %v", a.URL, err)
		}
		opts.Node.Closed = append(opts.Node.Closed, a.Address())
	}
	return nil
}

// parseStores reads S3 stores. pflag cannot do it, since its errors would repeat a misplaced key.
func parseStores(flags []string) ([]s3cache.Store, error) {
	stores := make([]s3cache.Store, len(flags))
	for i, text := range flags {
		if err := stores[i].UnmarshalText([]byte(text)); err != nil {
			return nil, usage("--s3: %v", err)
		}
		if stores[i].Tenants == nil {
			stores[i].Tenants = []string{s3cache.AllTenants}
		}
	}
	if err := daemons.CheckS3Stores(stores); err != nil {
		return nil, usage("--s3: %v", err)
	}
	return stores, nil
}

func (o *upOptions) run(cmd *cobra.Command) error {
	if err := o.check(); err != nil {
		return err
	}
	if o.regions > 0 && o.zones > 1 && cmd.Flags().Changed("zones") {
		return usage("--zones %d: with --regions, each region has one zone", o.zones)
	}
	log, err := ops.NewLogger(cmd.ErrOrStderr(), o.level, "text")
	if err != nil {
		return usage("--log: %v", err)
	}
	ops.TuneGC()
	opts, err := o.cluster(log)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(opts.Dir, 0o700); err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "starting the cluster ...")
	defer daemons.AcquireCgroup(cmd.Context(), log)()
	hub := opts
	if o.regions > 0 {
		hub = controlPlane(opts)
	}
	cl, err := daemons.Up(cmd.Context(), hub)
	if err != nil {
		return daemons.UnlessStopped(cmd.Context(), o.explain(err))
	}
	if opts.Leaves != 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "starting the sites ...")
	}
	sites, err := startSites(cmd.Context(), o, opts, cl.GatewayURLs()[0])
	defer func() {
		for _, s := range sites {
			if err := s.Down(); err != nil {
				log.Warn("stop a site", "site", s.name, "err", err)
			}
			s.closeLink()
		}
	}()
	if err == nil {
		awaitReports(cmd.Context(), cl, sites)
		err = o.serve(cmd, cl, sites, opts)
	} else if len(sites) == 0 && o.regions > 0 { // it has the address of --listen
		err = o.explain(err)
	}
	down := cl.Down()
	if cl.Err() != nil { // the cause of all other errors
		return cl.Err()
	}
	return errors.Join(daemons.UnlessStopped(cmd.Context(), err), down)
}

// serve announces the cluster, and returns when it should stop.
func (o *upOptions) serve(cmd *cobra.Command, hub *daemons.Cluster, sites []*localSite, opts daemons.Options) error {
	cl := hub // the part with the first gateway
	if o.regions > 0 {
		cl = sites[0].Cluster
	}
	stopDashboard, err := startDashboard(cmd, cl, opts.Dir)
	if err != nil {
		return err
	}
	defer stopDashboard()
	if err := announce(cmd.OutOrStdout(), hub, opts); err != nil {
		return err
	}
	for _, s := range sites {
		fmt.Fprintf(cmd.OutOrStdout(), "  %v\n", s)
	}
	servers, err := cl.AttachedNodes(cmd.Context())
	if err != nil && cmd.Context().Err() == nil {
		opts.Log.Warn("list the model servers", "err", err)
	}
	announceServers(cmd.OutOrStdout(), servers)
	for _, r := range cl.Nodes[0].StaticRemarks() { // all nodes share this machine
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s\n  %s\n", r.Problem, r.Fix)
	}
	suggest(cmd.OutOrStdout(), cl.GatewayURLs()[0], servers)
	select {
	case <-cmd.Context().Done():
		fmt.Fprintln(cmd.ErrOrStderr(), "shutting down: waiting for running calls to complete")
	case <-hub.Broken():
		fmt.Fprintln(cmd.ErrOrStderr(), "shutting down: a cluster component failed")
	}
	return nil
}

// explain adds advice to the error of a start.
func (o *upOptions) explain(err error) error {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf(
			"the cluster did not start in time (on a busy machine, try fewer --zones, --nodes or --schedulers): %w", err,
		)
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%s is already in use, possibly by another rubato up (choose another address with "+
			"--listen): %w", o.listen, err)
	}
	return err
}

// startDashboard starts the dashboard of the cluster and prints its URL, which it keeps in dir. end stops it.
func startDashboard(cmd *cobra.Command, cl *daemons.Cluster, dir string) (end func(), err error) {
	c, err := client.New(cl.GatewayURLs())
	if err != nil {
		return nil, err
	}
	deps := dashboardDeps(c, &doctor.Options{Gateways: cl.GatewayURLs()})
	d, err := dashboard.Resume(cmd.Context(), filepath.Join(dir, "dashboard-url"), deps)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(cmd.OutOrStdout(), "see what it does: %s\n", d.URL())
	return tasks.Background(cmd.Context(), func(ctx context.Context) {
		_ = d.Serve(ctx) // requests that were cut off are no error
	}), nil
}

func announce(w io.Writer, cl *daemons.Cluster, opts daemons.Options) error {
	_, err := fmt.Fprintf(
		w, "cluster is up; its state is in %s\n  NATS   %s\n  etcd   %s\n", opts.Dir, cl.Servers.NATSURL, cl.Servers.EtcdURL,
	)
	for _, z := range cl.Zones {
		role := "standby"
		if _, _, mine := z.Daemon.Leader(); mine {
			role = "leader"
		}
		if err == nil {
			_, err = fmt.Fprintf(w, "  zone %-6s http://%s (%s)\n", z.Daemon.Zone(), z.Addr, role)
		}
	}
	for _, s := range opts.Node.S3Stores {
		if err == nil {
			_, err = fmt.Fprintf(w, "  S3 store %s %s (deploy functions with --s3 %[1]s)\n", s.Name, s.URL)
		}
	}
	for _, b := range opts.Zone.Brokers {
		if err == nil {
			_, err = fmt.Fprintf(w, "  broker %s %s at %s (add sources with --broker %[1]s)\n", b.Name, b.Kind,
				strings.Join(b.HostPorts(), ", "))
		}
	}
	return err
}

// suggest says what to do with the cluster.
func suggest(w io.Writer, gateway string, servers []zoneview.Node) {
	flag := ""
	if gateway != defaultServer {
		flag = " --server " + gateway
	}
	commands := fmt.Sprintf("  rubato deploy --example upper%s\n  rubato invoke upper hello%[1]s\n", flag)
	if len(servers) > 0 {
		commands = firstChat(gateway, servers) + "  rubato llm" + flag + "\n"
	}
	fmt.Fprintf(w, "leave it running (Ctrl-C stops it), and try this in another terminal:\n%s", commands)
}
