package doctor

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
	"github.com/rubato-faas/rubato/internal/daemons/health"
)

// Parts that do not respond are one finding: they often share a machine, and their names then tell which one is down.
const (
	silentProblem = "does not respond"
	silentFix     = "Restart it or check its log. If its machine is down, start the machine."
)

// checker compares the responses of gateways and NATS servers.
type checker struct {
	Diagnosis
	gateways []gatewayResponse
	daemons  []daemonInfo
	// nats are the names of all NATS servers. It is true for those that are offline, by any report.
	nats map[string]bool
}

// daemonInfo is a daemon's version and clock. ahead is relative to the local clock.
type daemonInfo struct {
	name, version string
	ahead         time.Duration
}

// diagnose turns responses into findings. It does no I/O.
func diagnose(gateways []gatewayResponse, nats []natsResponse, now time.Time) *Diagnosis {
	c := &checker{gateways: gateways, nats: map[string]bool{}}
	c.Findings, c.Checked, c.Unchecked = []finding{}, []partCount{}, []string{} // lists in JSON, also if they are empty
	// zones has one response for each zone, that of its leader if there is one.
	zones := map[string]*gatewayResponse{}
	for i := range gateways {
		g := &gateways[i]
		c.gateway(g, now)
		if g.Report == nil {
			continue
		}
		for _, s := range g.Report.Streams {
			for _, name := range s.Servers {
				c.nats[name] = c.nats[name] || slices.Contains(s.Offline, name)
			}
			for _, name := range s.Offline {
				c.add(severityProblem, "NATS server "+name, silentProblem, silentFix) // before what follows from it
			}
		}
		if zones[g.Report.Zone] == nil || g.Report.Leader == g.Report.Scheduler {
			zones[g.Report.Zone] = g
		}
	}
	for _, name := range slices.Sorted(maps.Keys(zones)) {
		c.zone(zones[name])
		c.isolation(zones[name].Report)
		c.pending(zones[name].Report)
	}
	c.restrictions(zones)
	c.s3Stores(zones)
	c.modelServers(zones)
	c.sources(zones)
	c.tokens()
	c.secrets()
	c.access()
	c.shared(zones)
	c.sync(zones, nats)
	c.versions()
	c.clocks()
	if len(zones) == 0 {
		c.skipped("all other checks, because no gateway returned a report. List the gateways in --server or " +
			"RUBATO_SERVER; \"rubato init\" writes them to client.env.")
	}
	c.finish()
	return &c.Diagnosis
}

func (c *checker) gateway(g *gatewayResponse, now time.Time) {
	if r := g.Report; r != nil {
		where := c.part("scheduler", r.Zone+"/"+r.Scheduler)
		c.daemon(where, r.HealthCheck, g.Ahead)
		known := slices.ContainsFunc(r.HealthCheck.Remarks, func(m wire.Remark) bool { // the scheduler reports it too
			return strings.Contains(m.Problem, g.CertExpiry.UTC().Format(time.DateOnly))
		})
		if !g.CertExpiry.IsZero() && !known {
			c.remarks(where, health.CertificateRemarks("of "+g.URL, g.CertExpiry, now)...)
		}
		return
	}
	where := c.part("gateway", g.URL)
	var cert *tls.CertificateVerificationError
	var status *statusError
	switch {
	case errors.As(g.Err, &cert):
		c.add(severityProblem, where, "presents a certificate that fails verification: "+cert.Err.Error(),
			"Pass the cluster's CA certificate with --ca or RUBATO_CA; \"rubato init\" writes it to client.env. "+
				"If the certificate has expired, renew it.")
	case errors.As(g.Err, &status) && (status.status == http.StatusUnauthorized || status.status == http.StatusForbidden):
		c.add(severityProblem, where, "rejects the token: "+status.message,
			"Set RUBATO_TOKEN to an operator token from the gateway's tokens.yaml.")
	case errors.As(g.Err, &status) && status.status == http.StatusNotFound:
		c.tooOld(where)
	case errors.As(g.Err, new(*net.DNSError)):
		c.add(severityProblem, where, "has a host name that does not resolve", "Correct --server or RUBATO_SERVER.")
	case isSilent(g.Err):
		c.add(severityProblem, where, silentProblem, silentFix)
	default:
		c.add(severityProblem, where, "returns no report: "+g.Err.Error(), "Check its URL in --server, and its log.")
	}
}

// isSilent reports whether a request could not connect, or timed out.
func isSilent(err error) bool {
	var op *net.OpError
	var late net.Error
	return errors.As(err, &op) && op.Op == "dial" || errors.As(err, &late) && late.Timeout()
}

// daemon adds the result of a daemon's health check. ahead is the clock offset of the gateway that reported it.
func (c *checker) daemon(where string, result *wire.HealthCheck, ahead time.Duration) {
	if result == nil {
		c.tooOld(where)
		return
	}
	if wire.IsTooOld(result.Version) && !slices.Contains(result.Remarks, wire.TooOldRemark("")) {
		c.tooOld(where)
	}
	c.remarks(where, result.Remarks...)
	ahead += time.Duration(result.AheadMs) * time.Millisecond
	c.daemons = append(c.daemons, daemonInfo{where, result.Version, ahead})
}

// tooOld notes a daemon of an unsupported release. Newer daemons report those that they reject themselves.
func (c *checker) tooOld(where string) { c.remarks(where, wire.TooOldRemark("")) }

func (c *checker) remarks(where string, list ...wire.Remark) {
	for _, r := range list {
		severity := severityWarning
		if r.Urgent {
			severity = severityProblem
		} else if r.Advice {
			severity = severityNote
		}
		c.add(severity, where, r.Problem, r.Fix)
	}
}

const upgradeFix = "Finish the upgrade: first the coordinators, then the nodes, then the schedulers. " +
	"With \"rubato site\", upgrade one machine at a time."

// versions compares all releases with the most common one.
func (c *checker) versions() {
	count := map[string]int{}
	for _, d := range c.daemons {
		count[d.version]++
	}
	var most string
	for _, v := range slices.Sorted(maps.Keys(count)) {
		if count[v] > count[most] {
			most = v
		}
	}
	for _, d := range c.daemons {
		if d.version != most {
			c.add(severityWarning, d.name, fmt.Sprintf("runs release %s, most others run %s", d.version, most), upgradeFix)
		}
	}
}
