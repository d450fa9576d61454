//go:build integration

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/zonesched/term"
)

const dayFault = "maintenance-day"

// dayMachines are those of the region, with their roles. The first three are its servers. So each zone has a scheduler
// with a server in its process, and one that reaches NATS over the network, like the workers.
var dayMachines = []string{
	"east-1:scheduler", "west-1:scheduler", "west-3:node",
	"east-2:scheduler", "west-2:scheduler", "east-3:node", "east-4:node", "west-4:node",
}

const dayServers = 3

// startDay starts a hub of one machine, and a region with default settings.
func (c *cluster) startDay() error {
	c.hosts = map[string]*machine{}
	var words []string
	for _, word := range append([]string{"hub"}, dayMachines...) {
		m, err := newMachine(len(c.hosts))
		if err != nil {
			return err
		}
		name, _, _ := strings.Cut(word, ":")
		zone, _, _ := strings.Cut(name, "-")
		c.hosts[name] = m
		words = append(words, zone+"/"+word+"="+m.addr)
	}
	if err := c.init("hub="+c.hosts["hub"].addr, "--region", "eu:"+strings.Join(words[1:], ",")); err != nil {
		return err
	}
	for _, name := range []string{"east", "west"} {
		trust, err := c.startZone(name, c.hosts[name+"-1"].addr, c.hosts[name+"-2"].addr)
		if err != nil {
			return err
		}
		c.trust = trust
		z := c.zones[len(c.zones)-1]
		for _, worker := range []string{name + "-3", name + "-4"} {
			p := c.siteProcess(worker, c.hosts[worker].addr, trust)
			p.ready = strings.Replace(p.ready, ":7070", ":7090", 1)
			z.nodes = append(z.nodes, p)
		}
		if err := all(z.nodes, (*process).start); err != nil {
			return err
		}
	}
	c.nats = "tls://" + c.hosts["east-1"].addr + ":4222"
	c.natsAuth = []nats.Option{nats.Secure(c.trust.Clone()), nats.UserCredentials(c.admin("admin.creds"))}
	c.hubServers = []*process{c.siteProcess("hub", c.hosts["hub"].addr, c.trust)}
	return c.hubServers[0].start()
}

func (c *cluster) deployVariants() error {
	return errors.Join(
		c.deployLedger("deploy", "ledger-caller", "--calls", "ledger"),
		c.deployLedger("deploy", "ledger-web", "--web", "--network", "host", "--env", "WEB=1"))
}

// vary turns some calls of the usual load into the other variants, and into long ones.
func (c *call) vary(n int) {
	switch {
	case n%199 == 0:
		c.work = 25 * time.Second
	case n%23 == 0:
		c.variant = large
	case n%13 == 0:
		c.variant = nested
	case n%11 == 0 && c.kind == plain:
		c.variant, c.work = streamed, 600*time.Millisecond
	}
}

// invocation returns the call for a copy of the ledger, or for the function of its variant.
func (c *call) invocation(function string) client.Invocation {
	inv := ledgerCall(function, c.key, c.work)
	addField := func(field string) { inv.Payload = append([]byte("{"+field+","), inv.Payload[1:]...) }
	switch c.variant {
	case large:
		addField(`"padding":"` + strings.Repeat("x", api.InlineBytes) + `"`)
	case nested:
		inv.Function = "ledger-caller"
		addField(`"callee":"ledger"`)
	case streamed:
		inv.Function = "ledger-web"
	}
	return inv
}

// stream calls a web server as a load balancer would: at the next gateway if the first one is not listening.
func (z *zone) stream(ctx context.Context, first int, inv client.Invocation) (body []byte, err error) {
	for i := range z.gateways {
		url := z.gateways[(first+i)%len(z.gateways)] + "/function/" + inv.Function
		var req *http.Request
		if req, err = http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(inv.Payload)); err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "Bearer "+z.token)
		var resp *http.Response
		resp, err = z.http.Do(req)
		if dial := new(net.OpError); errors.As(err, &dial) && dial.Op == "dial" {
			continue
		}
		if err != nil {
			return nil, err
		}
		body, err = io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", resp.Status, body)
		}
		return body, errors.Join(err, resp.Body.Close())
	}
	return nil, err
}

func (c *cluster) process(name string) *process {
	all := c.processes()
	return all[slices.IndexFunc(all, func(p *process) bool { return p.name == name })]
}

// awaitHealthy waits as docs/guides/upgrades.md says, until doctor reports nothing down.
func (c *cluster) awaitHealthy() error {
	if err := all(c.zones, (*zone).awaitReady); err != nil {
		return err
	}
	return ledgerPoller.Wait("doctor finds no problem", func() error {
		cmd := exec.Command(c.rubato, "doctor")
		cmd.Env = c.clientEnv()
		out, err := cmd.CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
}

// testMaintenanceDay restarts every machine in turn, and then drops the packets of each server. It returns a row of
// the table for each half.
func testMaintenanceDay(t *testing.T) (rows []row) {
	if !inside() {
		needtest.Lacks(t, "only root may make networks")
	}
	c := newCluster(t, options{day: true, copies: rareFunctions})
	l := startLoad(c, 50*time.Millisecond, time.Minute)
	pause(10 * time.Second) // until the sandboxes are warm
	var names []string
	for _, word := range dayMachines {
		names = append(names, word[:strings.Index(word, ":")])
	}
	for _, name := range append(names, "hub") {
		must(t, c.awaitHealthy())
		must(t, restart(l, nil, c.process(name)))
	}
	must(t, c.awaitHealthy())
	v := finish(t, l)
	if v.late+v.failed > 0 || 4*v.forwarded < v.keyed+v.other {
		t.Errorf("%d of %d calls failed during the restarts, and %d went to their home zone",
			v.late+v.failed, v.keyed+v.other, v.forwarded)
	}
	checkCallersRanOnce(t, l)
	rows = append(rows, row{"maintenance day: every machine restarts", v})

	l = startLoad(c, 50*time.Millisecond, time.Minute)
	for _, name := range names[:dayServers] {
		pause(term.InheritFor) // the failures are independent of each other
		must(t, silence(l, name))
		must(t, c.awaitHealthy())
	}
	v = finish(t, l)
	checkCallersRanOnce(t, l)
	checkOnlyTheirCallsFailed(t, l)
	return append(rows, row{"maintenance day: each server's packets are dropped for 15 s", v})
}

// silenceFor is longer than the other servers need to close their routes, and to elect leaders.
const silenceFor = 15 * time.Second

func silence(l *load, name string) error {
	m := l.c.hosts[name]
	if err := m.cut(true); err != nil {
		return err
	}
	l.mark("cut "+name, "", name)
	pause(silenceFor)
	return m.cut(false)
}

// checkCallersRanOnce checks the executions that have made nested calls, which judge does not know.
func checkCallersRanOnce(t *testing.T, l *load) {
	runs, err := readLedger(l.c.ledger())
	must(t, err)
	ran := map[string]run{}
	for _, r := range runs {
		earlier, again := ran[r.key]
		died := slices.ContainsFunc(l.events, func(e event) bool { return earlier.diedWith(&e) })
		if again && strings.HasSuffix(r.key, "/caller") && r.began.After(l.began) && !died {
			t.Errorf("%s ran on %s, and again on %s", r.key, earlier.node, r.node)
		}
		ran[r.key] = r
	}
}

// checkOnlyTheirCallsFailed reports each failed call whose gateway and node were not on the silent machine.
func checkOnlyTheirCallsFailed(t *testing.T, l *load) {
	runs, err := readLedger(l.c.ledger())
	must(t, err)
	for i := range l.calls {
		c := &l.calls[i]
		if c.err == nil {
			continue
		}
		own := slices.DeleteFunc(slices.Clone(runs), func(r run) bool {
			return strings.TrimSuffix(r.key, "/caller") != c.key
		})
		if !slices.ContainsFunc(l.events, func(e event) bool { return c.usedMachineOf(&e, own) }) {
			t.Errorf("%s %s call %s at %s failed: %v; %s", c.kind, c.variant, c.key, c.gateway, c.err,
				timeline(c, own, l.events))
		}
	}
}

// usedMachineOf reports whether the call's gateway or node was on a machine while that was silent.
func (c *call) usedMachineOf(e *event, runs []run) bool {
	overlaps := c.began.Before(e.at.Add(silenceFor+near)) && c.began.Add(c.took).After(e.at.Add(-reported))
	hasNode := slices.Contains(dayMachines, e.node+":node")
	ranThere := slices.ContainsFunc(runs, func(r run) bool { return r.node == e.node })
	sentThere := hasNode && len(runs) == 0 && strings.Contains(c.err.Error(), "its node was lost")
	// A nested call passes the gateway of its caller's leader.
	nestedThere := c.variant == nested && strings.Contains(c.err.Error(), "nested call: 503") &&
		slices.ContainsFunc(runs, func(r run) bool { return r.in(e.node[:strings.Index(e.node, "-")]) })
	return overlaps && (c.gateway == e.node || ranThere || sentThere || nestedThere)
}
