//go:build linux

package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// initOptions are the flags of "rubato init" and the commands below it.
type initOptions struct {
	out            string
	days           int
	servers, hosts []string
	regions, tiers []string
	zoneRegion     string
	pools          setup.Pools
	site           string
	domain         string
	secrets        bool
	untrusted      untrustedOptions
	tenants        []string
	unconfined     bool
	link           setup.Link
	yes            bool
	getenv         func(string) string
}

// secretsFlag adds --secrets.
func (o *initOptions) secretsFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.secrets, "secrets", false,
		"give the site's schedulers the key that decrypts the secrets of all tenants")
}

// checkSecrets rejects --secrets before anything is written.
func (o *initOptions) checkSecrets(c *setup.Cluster) error {
	switch {
	case o.secrets && o.site == "":
		return usage("--secrets needs --site: the hub's schedulers always get the key")
	case o.secrets && !c.HasKey():
		return usage(`--secrets: the cluster has no key for secrets yet: run "rubato init renew" first`)
	}
	return nil
}

// shareKey carries out --secrets. It returns the machines that need their files again only because of that.
func (o *initOptions) shareKey(c *setup.Cluster) ([]string, error) {
	if !o.secrets {
		return nil, nil
	}
	keyed, err := c.ShareKey(o.site)
	c.Keyless = slices.DeleteFunc(c.Keyless, func(name string) bool { return slices.Contains(keyed, name) })
	listed := slices.Concat(c.New, c.Changed, c.Renamed)
	return slices.DeleteFunc(keyed, func(name string) bool { return slices.Contains(listed, name) }), asUsage(err)
}

// keyOwner is for machines that get the key while they run. scp keeps the owner only of files that exist.
const keyOwner = "Running schedulers load the new file secrets.key without a restart, once they can read it:\n" +
	"  chown rubato /etc/rubato/secrets.key\n"

// domainFlag adds --domain, which is the only way to give a wildcard.
func (o *initOptions) domainFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.domain, "domain", "",
		"serve each function at the host name NAME.DOMAIN, such as shop.fn.example.com")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		for _, h := range o.hosts {
			if domain, ok := strings.CutPrefix(h, setup.Wildcard); ok {
				return usage("--host %s: wildcards are not allowed; for function host names, use --domain "+
					"%s", h, domain)
			}
		}
		return nil
	}
}

// names returns the extra names of the gateways: those of --host, and the wildcard of --domain.
func (o *initOptions) names() []string {
	if o.domain == "" {
		return o.hosts
	}
	return append(slices.Clone(o.hosts), setup.Wildcard+o.domain)
}

func newInit(getenv func(string) string) *cobra.Command {
	o := &initOptions{getenv: getenv}
	cmd := &cobra.Command{
		Use: "init [[ZONE/]NAME[:ROLE]=ADDRESS]...", Short: "Generate configuration and certificates for a cluster",
		Long: `Generate a directory for each machine of a new cluster, with the configuration for "rubato
site", certificates, a token and NATS users. The command only writes these files and contacts no machine.

Without arguments, it creates a single-machine cluster that listens on loopback. With three or more machines,
the first three run NATS, etcd and the coordinators, and the cluster tolerates the loss of one of them. A zone
is a group of nearby machines. --tier makes it an edge or a core zone. Without that, a zone with "edge" in its
name is an edge zone.

Each machine runs a node, and the first three of a zone also a scheduler. NAME:scheduler runs no functions.
NAME:node only runs functions, and gets no token and no credentials but its node's: use it for untrusted code.
It runs NATS and etcd only if --servers names it.

With --region, the other machines form a hub that is only the control plane: put one into each of three regions.
Each region has its own NATS and etcd, on its first machine or its first three, and its calls wait for no other.
See docs/guides/regions.md.

The zones of one region are siblings: a rarely called function runs in only one of them, its home zone. Without
--region, --zone-region makes siblings of the hub's zones. See docs/guides/scale.md.

With --domain fn.example.com, each function gets a host name such as shop.fn.example.com, which the gateway
certificates cover. Point the DNS record *.fn.example.com at the gateways. Browsers trust the cluster's CA
only after you import it. To use certificates from a public CA, set scheduler.gateway.certificates.

With --untrusted-tenants, nodes isolate every function and run it in gVisor. They allow no host network, WASM
or accelerators, and deny private address ranges. A node that cannot do this runs no functions. Machines that you
add later get the same settings. "rubato doctor" then lists what is still open.

Keep the "admin" directory private: anyone who has it can add machines and decrypt secrets.`,
		Example: "  rubato init\n  rubato init a=10.0.0.1 b=10.0.0.2 c=10.0.0.3\n" +
			"  rubato init edge/a=10.0.0.1 core/b=10.1.0.1 --host rubato.example.com",
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, a []string) error { return o.create(cmd, a) },
	}
	p := cmd.PersistentFlags()
	p.StringVar(&o.out, "out", "rubato-cluster", "cluster directory")
	p.IntVar(&o.days, "days", 730, "validity of the machine certificates, in days")
	_ = cmd.MarkPersistentFlagDirname("out") // the flag exists
	f := cmd.Flags()
	f.StringSliceVar(&o.servers, "servers", nil,
		"the one, three or five machines that run NATS, etcd and a coordinator; cannot be changed later")
	f.StringSliceVar(&o.hosts, "host", nil,
		"additional host names at which callers and edge sites reach the machines, such as a load balancer")
	o.regionFlag(cmd, "; repeatable")
	o.domainFlag(cmd)
	o.untrusted.addFlags(cmd)
	cmd.AddCommand(newInitAdd(o), newInitMove(o), newInitRenew(o), newInitKubernetes(o))
	return cmd
}

func newInitAdd(o *initOptions) *cobra.Command {
	cmd := &cobra.Command{
		Use: "add [[ZONE/]NAME[:ROLE]=ADDRESS]...", Short: "Add machines to a cluster",
		Long: `Generate directories for additional machines. Existing machines need no change. With --pool, one
directory serves any number of machines that only run functions, each identified by its host name.
--gateway-pool does the same for machines that only run a gateway with its scheduler.

NAME:node adds a machine that only runs functions, and gets no token and no credentials but its node's.
NAME:scheduler adds one that runs no functions. Without a role, the first three machines of a zone have both.

With --site, the machines belong to an edge site, which keeps working when disconnected from the hub. The
first machine of a new site runs its NATS and etcd servers, or the first three if there are that many. Adding
the first site sets ports.sites on the hub's servers: copy their files again and restart them.

With --tenants, a new site is a joined site: it gets only these tenants, and no key of the cluster. The command
stores it at the hub, which must be running, and writes SITE.join for "rubato site join". The site has one
server. Repeat --site and --tenants to replace its tenants. A new site needs either --tenants or
--unconfined, with which whoever has one of its machines can read and change the functions of all tenants.

With --region, they belong to a new or existing region. Unlike an edge site, it gets all keys of the cluster.

With --host, the gateways of the site, or otherwise of the hub, get additional host names, and existing
machines get new certificates. --domain sets the domain for function host names there, as in "rubato init".

An unconfined site runs functions with secrets only with --secrets. That also works for an existing site.

With --untrusted-tenants, all nodes of the cluster get the settings that "rubato init" describes, and must restart.
Sites that you add later get no token file, and accept only the tokens of "rubato token create".`,
		Example: "  rubato init add edge/d=10.0.0.4\n  rubato init add edge/w:node=10.0.0.5\n" +
			"  rubato init add --pool edge\n" +
			"  rubato init add --site shop till=10.1.0.1 --tenants acme\n" +
			"  rubato init add --host rubato.example.com\n  rubato init add --domain fn.example.com",
		RunE: func(cmd *cobra.Command, a []string) error { return o.add(cmd, a) },
	}
	cmd.Flags().StringVar(&o.pools.Nodes, "pool", "", "zone to create a pool of interchangeable nodes for")
	cmd.Flags().StringVar(&o.pools.Gateways, "gateway-pool", "", "zone to create a pool of interchangeable gateways for")
	cmd.Flags().StringVar(&o.site, "site", "", "edge site of the machines, with dedicated NATS and etcd servers")
	cmd.Flags().StringSliceVar(&o.hosts, "host", nil, "additional host names of the gateways, such as a load balancer")
	cmd.Flags().StringSliceVar(&o.tenants, "tenants", nil, "confine the site to these tenants")
	cmd.Flags().BoolVar(&o.unconfined, "unconfined", false, "give a new site the operator's access to all tenants")
	cmd.MarkFlagsMutuallyExclusive("tenants", "unconfined")
	cmd.Flags().StringSliceVar(&o.link.Hub, "hub", nil,
		"HOST:PORT at which a joined site reaches the hub; with port 443, the link begins with TLS")
	cmd.Flags().StringVar(&o.link.Proxy, "proxy", "", "HTTP proxy of a joined site, as http://[USER:PASSWORD@]HOST:PORT")
	cmd.Flags().BoolVar(&o.link.Metered, "metered", false, "keep a joined site's idle link below 1 GB a month")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask before a tenant is removed from the site")
	o.regionFlag(cmd, "")
	o.domainFlag(cmd)
	o.secretsFlag(cmd)
	o.untrusted.addFlags(cmd)
	return cmd
}

func newInitMove(o *initOptions) *cobra.Command {
	cmd := &cobra.Command{
		Use: "move ZONE", Short: "Convert a zone to an edge site",
		Long: `Reconfigure a zone's machines as an edge site, which keeps working when disconnected from the
hub. The machines keep their names, addresses and settings. Asynchronous calls are not migrated, so let them
complete first.

The new certificates omit the host names that "rubato init --host" gave to all gateways. Set the site's host
names with --host and --domain. The machines keep the key for secrets only with --secrets.`,
		Example: "  rubato init move edge --site shop\n  rubato init move edge --site shop --host shop.example.com",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, a []string) error {
			c, err := o.open()
			if err != nil {
				return err
			}
			if err := o.checkSecrets(c); err != nil {
				return err
			}
			if err := c.Move(a[0], o.site, o.names()...); err != nil {
				return asUsage(err)
			}
			o.warnIfUnconfined(cmd, c)
			if _, err := o.shareKey(c); err != nil {
				return err
			}
			if err := o.next(cmd.OutOrStdout(), c, nil); err != nil {
				return err
			}
			o.noteUndecided(cmd, c)
			return o.useSite(cmd, c)
		},
	}
	cmd.Flags().StringVar(&o.site, "site", "", "name of the new edge site")
	cmd.Flags().StringSliceVar(&o.hosts, "host", nil, "host names of the site's gateways")
	o.domainFlag(cmd)
	o.secretsFlag(cmd)
	_ = cmd.MarkFlagRequired("site") // the flag exists
	return cmd
}

func newInitRenew(o *initOptions) *cobra.Command {
	var newServers bool
	cmd := &cobra.Command{
		Use: "renew", Short: "Renew certificates and distribute the current tokens",
		Long: `Write new certificates and NATS users, and the tokens in admin/tokens.yaml, to the directory of
every machine. Then copy the directories to the machines again. The changes take effect within seconds,
without a restart. A cluster without a key for secrets gets one, in admin/secrets.key and for its schedulers.
One without a hub key gets admin/hub.key, for the hub's schedulers and coordinators.

On a machine without a scheduler, the new NATS user also permits the model servers in the setting attach of
its site.yaml. Restart that machine after the copy. If you remove scheduler from the roles in a site.yaml,
that directory loses the tokens and the scheduler's credentials.`,
		Example: "  rubato init renew",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.open()
			if err != nil {
				return err
			}
			if err := c.CheckServers(); err != nil && !newServers {
				return asUsage(err)
			}
			if err := c.Renew(); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "new files for %d machines, valid for %d days\n", len(c.Plan.Machines), o.days)
			if err := o.next(cmd.OutOrStdout(), c, slices.Sorted(maps.Keys(c.Plan.Machines))); err != nil {
				return err
			}
			return o.printTokenHint(cmd.OutOrStdout(), c)
		},
	}
	cmd.Flags().BoolVar(&newServers, "new-servers", false, "accept changed names of servers; all must start without data")
	return cmd
}

// printTokenHint says what it takes until changed tokens are valid everywhere.
func (o *initOptions) printTokenHint(w io.Writer, c *setup.Cluster) error {
	text := "Running machines load new certificates and tokens within seconds of the copy, without a restart.\n" +
		"A removed token stays valid until every gateway has the new files: check with \"rubato doctor\".\n"
	if c.NewKey {
		text += "The cluster now has a key for secrets. Take a new backup.\n" + keyOwner
	}
	if c.NewHubKey {
		text += "The cluster now has a hub key, for tenants and tokens. Take a new backup.\n" +
			"The hub's machines load the new file hub.key without a restart, once they can read it:\n" +
			"  chown rubato /etc/rubato/hub.key\n"
	}
	if c.StaleClient() {
		text += fmt.Sprintf("%s contains a token that is no longer in %s: replace it\n",
			filepath.Join(o.out, setup.Client), filepath.Join(o.out, "admin", allinone.FileTokens))
	}
	_, err := io.WriteString(w, text)
	return err
}

func (o *initOptions) validity() (time.Duration, error) {
	const longest = 3650
	if o.days < 1 || o.days > longest {
		return 0, usage("--days %d: want 1-%d", o.days, longest)
	}
	return time.Duration(o.days) * 24 * time.Hour, nil
}

func (o *initOptions) create(cmd *cobra.Command, a []string) error {
	validity, err := o.validity()
	if err != nil {
		return err
	}
	if len(a) == 0 && len(o.regions) == 0 {
		if a, err = promptMachines(cmd); err != nil {
			return err
		}
	}
	machines, err := o.parseMachines(a)
	if err != nil {
		return err
	}
	plan, err := o.newPlan(machines)
	if err != nil {
		return asUsage(err)
	}
	if plan.Untrusted, err = o.untrusted.plan(); err != nil {
		return err
	}
	c, err := setup.Create(o.out, plan, time.Now(), validity)
	if err != nil {
		return asUsage(err)
	}
	noteTiers(cmd, plan)
	printNodeNeeds(cmd, c)
	if err := o.next(cmd.OutOrStdout(), c, c.New); err != nil {
		return err
	}
	return o.use(cmd)
}

// use says how to use the cluster.
func (o *initOptions) use(cmd *cobra.Command) error {
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "Use the cluster from this machine:\n  . %s\n  rubato nodes\n",
		filepath.Join(o.out, setup.Client))
	return err
}

// useSite says how to use the site of --site.
func (o *initOptions) useSite(cmd *cobra.Command, c *setup.Cluster) error {
	if c.Plan.IsJoined(o.site) || slices.Contains(c.Plan.Regions, o.site) {
		_, err := fmt.Fprintf(cmd.OutOrStdout(), "Use %s from this machine:\n  . %s\n", o.site,
			filepath.Join(o.out, c.Plan.ClientOf(o.site)))
		return err
	}
	urls, err := c.Gateways(o.site)
	if err != nil {
		return err
	}
	if c.Plan.Tokenless(o.site) {
		fmt.Fprintln(cmd.OutOrStdout(), `The site has no token file. Create tokens at the hub with "rubato token create", `+
			"and set RUBATO_TOKEN to one.")
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "Use the site from this machine:\n  . %s\n  export RUBATO_SERVER=%s\n",
		filepath.Join(o.out, setup.Client), strings.Join(urls, ","))
	return err
}

func (o *initOptions) add(cmd *cobra.Command, a []string) error {
	untrusted, err := o.untrusted.plan()
	if err != nil {
		return err
	}
	if len(a)+len(o.regions) == 0 && o.pools == (setup.Pools{}) && o.site == "" && len(o.names()) == 0 &&
		untrusted == nil {
		return usage("nothing to add: specify a machine such as d=10.0.0.4, --pool ZONE, --host NAME or --domain " +
			"DOMAIN")
	}
	machines, err := o.parseMachines(a)
	if err != nil {
		return err
	}
	c, err := o.open()
	if err != nil {
		return err
	}
	machines, err = o.takeRegion(c, machines)
	if err != nil {
		return err
	}
	if err := cmp.Or(o.checkSecrets(c), o.prepareJoin(cmd, c)); err != nil {
		return err
	}
	if err := setup.SetTiers(o.tiers, setup.Region{Name: o.site, Machines: machines}); err != nil {
		return asUsage(err)
	}
	isNewSite := o.site != "" && c.Plan.Sites[o.site] == nil && len(o.regions) == 0
	if isNewSite && !c.Plan.IsJoined(o.site) && !o.unconfined {
		return usage("site %s is new: name its tenants with --tenants, or add --unconfined to let whoever has one of "+
			"its machines read and change the functions of all tenants", o.site)
	}
	if err := c.Add(o.site, machines, o.pools, o.names()...); err != nil {
		return asUsage(err)
	}
	noteTiers(cmd, c.Plan)
	if untrusted != nil {
		if err := c.Distrust(*untrusted); err != nil {
			return asUsage(err)
		}
	}
	if untrusted != nil || len(c.New) > 0 {
		printNodeNeeds(cmd, c)
	}
	keyed, err := o.shareKey(c)
	if err != nil {
		return err
	}
	if err := o.next(cmd.OutOrStdout(), c, slices.Concat(c.New, keyed)); err != nil {
		return err
	}
	if len(keyed) > 0 {
		fmt.Fprint(cmd.OutOrStdout(), keyOwner)
	}
	if isNewSite && !c.Plan.IsJoined(o.site) {
		o.noteUndecided(cmd, c)
	}
	if o.site != "" {
		return o.useSite(cmd, c)
	} else if len(o.hosts) > 0 {
		return o.use(cmd)
	}
	return nil
}

func (o *initOptions) open() (*setup.Cluster, error) {
	validity, err := o.validity()
	if err != nil {
		return nil, err
	}
	c, err := setup.Open(o.out, time.Now(), validity)
	return c, asUsage(err)
}

func (o *initOptions) parseMachines(a []string) (out []setup.Named, err error) {
	for _, s := range a {
		m, err := setup.ParseMachine(s)
		if err != nil {
			return nil, asUsage(err)
		}
		out = append(out, m)
	}
	return out, asUsage(setup.SetZoneRegion(out, o.zoneRegion))
}

// promptMachines prompts for the machines on a terminal. Otherwise the cluster is this machine alone.
func promptMachines(cmd *cobra.Command) ([]string, error) {
	alone := []string{"m1=127.0.0.1"}
	in, ok := cmd.InOrStdin().(*os.File)
	if !ok || !console.IsTerminal(in) {
		return alone, nil
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Machines of the cluster, such as a=10.0.0.1 b=10.0.0.2 c=10.0.0.3\n"+
		"(press Enter for a single-machine cluster): ")
	line, err := bufio.NewReader(in).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if a := strings.Fields(line); len(a) > 0 {
		return a, nil
	}
	return alone, nil
}
