package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/cluster"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/zonesched"
)

// Parts that do not answer are one finding: they often share a machine, and their names then tell which one is down.
const (
	silentProblem = "does not answer"
	silentFix     = "Start it again or look at its log. If a whole machine is down, start that."
)

// examination compares what the gateways and NATS servers have answered.
type examination struct {
	diagnosis
	gateways []gatewayAnswer
	daemons  []daemonSeen
	upgrade  bool // some daemon is of an older release
	// nats are the names of all NATS servers. It is true for those that do not answer, by any report.
	nats map[string]bool
}

// daemonSeen is a daemon's version and clock. ahead is relative to this computer.
type daemonSeen struct {
	name, version string
	ahead         time.Duration
}

// examine turns answers into findings. It does no I/O.
func examine(gateways []gatewayAnswer, nats []natsAnswer, now time.Time) *diagnosis {
	e := &examination{gateways: gateways, nats: map[string]bool{}}
	e.Findings, e.Examined, e.Unchecked = []finding{}, []examined{}, []string{} // lists in JSON, also if they are empty
	// zones has one answer for each zone, that of its leader if there is one.
	zones := map[string]*gatewayAnswer{}
	for i := range gateways {
		g := &gateways[i]
		e.gateway(g, now)
		if g.Report != nil {
			for _, s := range g.Report.Streams {
				for _, name := range s.Servers {
					e.nats[name] = e.nats[name] || slices.Contains(s.Offline, name)
				}
				for _, name := range s.Offline {
					e.add(severeProblem, "NATS server "+name, silentProblem, silentFix) // before what follows from it
				}
			}
		}
		if g.Report != nil && (zones[g.Report.Zone] == nil || g.Report.Leader == g.Report.Scheduler) {
			zones[g.Report.Zone] = g
		}
	}
	for _, name := range slices.Sorted(maps.Keys(zones)) {
		e.zone(zones[name])
		e.isolation(zones[name].Report)
	}
	e.tokens()
	e.shared(zones)
	e.sync(zones, nats)
	e.versions()
	e.clocks()
	if len(zones) == 0 {
		e.skipped("everything else, because no gateway gave a report. --server (or RUBATO_SERVER) names the gateways; " +
			"after \"rubato init\", the file client.env sets it.")
	}
	e.finish()
	return &e.diagnosis
}

func (e *examination) gateway(g *gatewayAnswer, now time.Time) {
	if r := g.Report; r != nil {
		where := e.part("scheduler", r.Zone+"/"+r.Scheduler)
		e.daemon(where, r.Checkup, g.Ahead)
		known := slices.ContainsFunc(r.Checkup.Remarks, func(m wire.Remark) bool { // the scheduler has found it in its file
			return strings.Contains(m.Problem, g.CertEnds.UTC().Format(time.DateOnly))
		})
		if !g.CertEnds.IsZero() && !known {
			e.remarks(where, cluster.AboutCertificate("of "+g.URL, g.CertEnds, now))
		}
		return
	}
	where := e.part("gateway", g.URL)
	var cert *tls.CertificateVerificationError
	var status *statusError
	switch {
	case errors.As(g.Err, &cert):
		e.add(severeProblem, where, "shows a certificate that this computer does not accept: "+cert.Err.Error(),
			"Name the cluster's authority with --ca or RUBATO_CA; \"rubato init\" writes it to client.env. "+
				"If the certificate has ended, renew it.")
	case errors.As(g.Err, &status) && (status.status == http.StatusUnauthorized || status.status == http.StatusForbidden):
		e.add(severeProblem, where, "refuses the token: "+status.message,
			"Set RUBATO_TOKEN to an operator's token; the gateway's tokens.yaml has them.")
	case errors.As(g.Err, &status) && status.status == http.StatusNotFound:
		e.older(where)
	case errors.As(g.Err, new(*net.DNSError)):
		e.add(severeProblem, where, "has a name that this computer does not know", "Correct --server or RUBATO_SERVER.")
	case isSilent(g.Err):
		e.add(severeProblem, where, silentProblem, silentFix)
	default:
		e.add(severeProblem, where, "gives no report: "+g.Err.Error(), "Check its URL in --server, and look at its log.")
	}
}

// tokens compares what the gateways of each zone accept. Zones may have different tokens.
func (e *examination) tokens() {
	with := map[string]map[string][]string{} // zone -> hash -> schedulers
	for _, g := range e.gateways {
		if r := g.Report; r != nil && r.Tokens != "" {
			if with[r.Zone] == nil {
				with[r.Zone] = map[string][]string{}
			}
			if same := with[r.Zone][r.Tokens]; !slices.Contains(same, r.Scheduler) {
				with[r.Zone][r.Tokens] = append(same, r.Scheduler)
			}
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(with)) {
		if len(with[zone]) < 2 {
			continue
		}
		var groups []string
		for _, same := range with[zone] {
			slices.Sort(same)
			groups = append(groups, strings.Join(slices.Compact(same), " and "))
		}
		slices.Sort(groups)
		e.add(severeProblem, "zone "+zone, "its gateways accept different tokens: "+strings.Join(groups, ", unlike "),
			"Copy the same tokens.yaml to all of them; they read it within seconds. Until then, a token that was removed may "+
				"still work at some.")
	}
}

// isSilent reports whether a request found nobody, or nobody who answers in time.
func isSilent(err error) bool {
	var op *net.OpError
	var late net.Error
	return errors.As(err, &op) && op.Op == "dial" || errors.As(err, &late) && late.Timeout()
}

// daemon takes over what a daemon says about itself. ahead is the clock of whoever has asked it.
func (e *examination) daemon(where string, c *wire.Checkup, ahead time.Duration) {
	if c == nil {
		e.older(where)
		return
	}
	e.remarks(where, c.Remarks)
	e.daemons = append(e.daemons, daemonSeen{where, c.Version, ahead + time.Duration(c.AheadMs)*time.Millisecond})
}

func (e *examination) remarks(where string, list []wire.Remark) {
	for _, r := range list {
		severity := severeWarning
		if r.Urgent {
			severity = severeProblem
		}
		e.add(severity, where, r.Problem, r.Fix)
	}
}

const upgradeFix = "Finish the upgrade: first the coordinators, then the nodes, then the schedulers. " +
	"With \"rubato site\", upgrade one machine at a time."

func (e *examination) older(where string) {
	e.upgrade = true
	e.add(severeWarning, where, "runs an older release, which gives no report", upgradeFix)
}

// lostFor is the time after which a lost node was probably removed. The list of nodes still has it.
const lostFor = 24 * time.Hour

// zone examines a zone's nodes and schedulers.
func (e *examination) zone(g *gatewayAnswer) {
	r := g.Report
	zone := e.part("zone", r.Zone)
	if r.Leader == "" {
		e.add(severeProblem, zone, "has no leader, so it runs no calls",
			"Wait some seconds. If this stays, check that most etcd servers run and that the schedulers reach them.")
	}
	live := 0
	for i := range r.Nodes {
		n := &r.Nodes[i]
		switch n.State {
		case zonesched.NodeDrained:
			if !n.Live {
				continue
			}
			where := e.part("node", r.Zone+"/"+n.Name)
			e.add(severeNote, where, "is drained, so it takes no calls",
				"To put it back into service: rubato drain NODE --undo")
			e.daemon(where, n.Checkup, g.Ahead)
			continue
		case zonesched.NodeLost:
			if n.SeenMs > float64(lostFor/time.Millisecond) {
				e.add(severeNote, "node "+r.Zone+"/"+n.Name, "was lost more than a day ago",
					"If it was removed, nothing needs to be done.")
			} else if where := e.part("node", r.Zone+"/"+n.Name); e.onlyCutOff(n.Name) {
				e.add(severeProblem, where,
					"is not heard, perhaps because it is connected to a NATS server that does not answer",
					"Start that server again, or its machine. If the node is not back some seconds later, look at its log.")
			} else {
				e.add(severeProblem, where, silentProblem, silentFix)
			}
			continue
		}
		live++
		where := e.part("node", r.Zone+"/"+n.Name)
		if n.Slower > 0 {
			e.add(severeNote, where, "its calls take longer than on equal nodes: "+slower(n.Slower, n.SlowMs),
				"Calls avoid it where others are faster. See what else runs on its machine, and look at its disk and cooling.")
		}
		e.daemon(where, n.Checkup, g.Ahead)
	}
	if live == 0 && r.Errors["nodes"] == "" {
		e.add(severeProblem, zone, "has no nodes in service, so it runs no calls", "Start a node with this zone's name.")
	}
	e.standbys(r)
}

// onlyCutOff reports whether a lost node may be well: a NATS server is down to which it may have been connected, and
// the node's own machine has no such server, or its scheduler answers. "rubato site" gives all parts of a machine its
// name.
func (e *examination) onlyCutOff(node string) bool {
	_, serves := e.nats[node]
	down := slices.Contains(slices.Collect(maps.Values(e.nats)), true)
	return down && (!serves || slices.ContainsFunc(e.gateways, func(g gatewayAnswer) bool {
		return g.Report != nil && g.Report.Scheduler == node
	}))
}

// standbys looks for schedulers that were not asked, and for zones with a single one.
func (e *examination) standbys(r *cluster.Report) {
	if why := r.Errors["candidates"]; why != "" {
		e.add(severeProblem, "scheduler "+r.Zone+"/"+r.Scheduler, "cannot ask etcd who may lead the zone: "+why,
			"Check that most etcd servers run. Until then, a leader that fails is not replaced.")
		return
	}
	asked := map[string]bool{}
	silent := false // then the scheduler that is missing here is probably that one
	for _, g := range e.gateways {
		if silent = silent || g.Report == nil; g.Report != nil && g.Report.Zone == r.Zone {
			asked[g.Report.Scheduler] = true
		}
	}
	for _, name := range r.Candidates {
		if !asked[name] && !silent {
			e.skipped("scheduler %s/%s itself. Add its gateway to --server.", r.Zone, name)
		}
	}
	if len(r.Candidates) == 1 && redundant(r) {
		fix := "Start a second scheduler on another machine."
		if silent {
			fix = "Start the gateways that do not answer: each is also a scheduler."
		}
		e.add(severeWarning, "zone "+r.Zone, "has no standby: its calls fail while its only scheduler is down", fix)
	}
}

// redundant reports whether there are several NATS servers. Who runs only one has chosen a cluster that stops with it.
// If most servers are down, streams do not tell where they are, but the configuration still wants replicas.
func redundant(r *cluster.Report) bool {
	return slices.ContainsFunc(r.Streams, func(s cluster.StreamReport) bool {
		return len(s.Servers) > 0 || s.WantReplicas > 1 || s.Error != ""
	})
}

// shared examines what all zones use: coordinators, etcd, and the streams of NATS. Any zone's answer will do, but one
// zone may reach what another does not.
func (e *examination) shared(zones map[string]*gatewayAnswer) {
	seen := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(zones)) {
		g := zones[name]
		for _, s := range g.Report.Etcd {
			where := e.part("etcd server", s.Endpoint)
			if s.Error != "" {
				e.add(severeProblem, where, silentProblem, silentFix)
			}
		}
		e.servers(g.Report.Streams)
		for i := range g.Report.Streams {
			if s := &g.Report.Streams[i]; !seen[s.Name] {
				seen[s.Name] = s.Error == ""
				e.stream(s)
			}
		}
		if g.Report.Errors["link"] != "" {
			e.add(severeProblem, "site "+g.Report.Site, "has no link to the hub",
				"Calls go on, but nobody can deploy functions here. If the link should be up, look at the logs of the site's "+
					"servers. They connect to the addresses in their setting hub, where the hub's servers listen if they have the "+
					"setting ports.sites.")
		} else if !seen["coordinators"] {
			seen["coordinators"] = e.coordinators(g)
		}
		for i := range g.Report.Zones {
			z := &g.Report.Zones[i]
			if zones[z.Name] != nil {
				continue
			}
			switch at := z.Digest.Site; {
			case z.State == coordinator.ZoneLive:
				e.skipped("zone %s. Add one of its gateways to --server.", z.Name)
			case at != "" && at != g.Report.Site:
				e.add(severeProblem, e.part("zone", z.Name), "is silent: the coordinators do not hear from its site, "+at,
					"Check the link to the site. If only that is down, calls go on there. To see whether the site works, run "+
						"\"rubato doctor\" there, with its gateways in --server.")
			default:
				e.add(severeProblem, e.part("zone", z.Name), "is silent: the coordinators do not hear from its leader",
					"Start its schedulers; if it is at an edge site, check the link first. A zone that was removed leaves the "+
						"list after a day.")
			}
		}
	}
	hub := slices.DeleteFunc(slices.Collect(maps.Values(zones)), func(g *gatewayAnswer) bool {
		return g.Report.Site != "" // a small site has a single machine, and others go on without it
	})
	if len(hub) > 0 && !slices.ContainsFunc(hub, func(g *gatewayAnswer) bool { return redundant(g.Report) }) {
		e.add(severeNote, "cluster", "has a single NATS server, and stops while that is down",
			"For production, use three machines: rubato init a=ADDRESS b=ADDRESS c=ADDRESS")
	}
}

// coordinators examines the coordinators as one zone sees them. It returns false if that zone cannot say.
func (e *examination) coordinators(g *gatewayAnswer) bool {
	if why := g.Report.Errors["coordinators"]; why != "" {
		e.add(severeProblem, "coordinators", "no leader answers: "+why,
			"Start most of them. Calls go on, but nobody can deploy functions or change settings.")
		return false
	}
	if len(g.Report.Coordinators) == 0 {
		e.older("coordinators")
		return true
	}
	for _, c := range g.Report.Coordinators {
		where := e.part("coordinator", c.Name)
		switch {
		case c.Checkup != nil:
			e.daemon(where, c.Checkup, g.Ahead)
		case e.upgrade: // coordinators of an older release do not answer this question
			e.add(severeWarning, where, "does not answer, or runs an older release", upgradeFix)
		default:
			e.add(severeProblem, where, silentProblem, silentFix)
		}
	}
	return true
}

// versions compares all releases with the most common one.
func (e *examination) versions() {
	count := map[string]int{}
	for _, d := range e.daemons {
		count[d.version]++
	}
	var most string
	for _, v := range slices.Sorted(maps.Keys(count)) {
		if count[v] > count[most] {
			most = v
		}
	}
	for _, d := range e.daemons {
		if d.version != most {
			e.add(severeWarning, d.name, fmt.Sprintf("runs release %s, most others run %s", d.version, most), upgradeFix)
		}
	}
}

// maxApart is how far clocks may be apart. Messages on the way make the difference look larger than it is.
const maxApart = 2 * time.Second

// clocks compares all clocks with the one in the middle.
func (e *examination) clocks() {
	if len(e.daemons) == 0 {
		return
	}
	var all []time.Duration
	for _, d := range e.daemons {
		all = append(all, d.ahead)
	}
	slices.Sort(all)
	middle := all[len(all)/2]
	for _, d := range e.daemons {
		apart, way := d.ahead-middle, "ahead of"
		if apart < 0 {
			apart, way = -apart, "behind"
		}
		if apart > maxApart {
			e.add(severeWarning, d.name, fmt.Sprintf("its clock is %v %s most others", apart.Round(time.Second), way),
				"Let the machine set its clock by NTP, for example with chrony. Certificates and the order of logs depend on it.")
		}
	}
}
