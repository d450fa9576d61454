//go:build integration

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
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

// dayLayout is a cluster with default settings. Each zone has a scheduler with a server in its process, and one that
// reaches NATS over the network.
type dayLayout struct {
	name     string
	zones    []string
	machines []string // with their roles; the first dayServers are the servers
	region   bool     // they form a region, beside a hub of one machine
	// silence is longer than the other servers need to close their routes, and to elect leaders.
	silence time.Duration
}

const dayServers = 3

var dayLayouts = []*dayLayout{
	{
		name: "region", zones: []string{"east", "west"}, region: true, silence: 15 * time.Second,
		machines: []string{
			"east-1:scheduler", "west-1:scheduler", "west-3:node",
			"east-2:scheduler", "west-2:scheduler", "east-3:node", "east-4:node", "west-4:node",
		},
	},
	// Servers without sites rarely ping their clients. So one that returns still has the connections that they have
	// given up, at a time when the leader no longer has the responses to their calls. The leader's server comes last,
	// since a new leader rejects late copies anyway.
	{
		name: "plain", zones: []string{"main"}, silence: term.InheritFor + 3*time.Second,
		machines: []string{
			"main-3:node", "main-4:node", "main-1:scheduler", "main-2:scheduler", "main-5:node", "main-6:node",
		},
	},
}

// names returns those of all machines, the servers first.
func (d *dayLayout) names() (names []string) {
	for _, word := range d.machines {
		name, _, _ := strings.Cut(word, ":")
		names = append(names, name)
	}
	if d.region {
		names = append(names, "hub")
	}
	return names
}

// workers returns the machines with a node whose names have a prefix.
func (d *dayLayout) workers(prefix string) []string {
	return slices.DeleteFunc(d.names(), func(name string) bool {
		return !strings.HasPrefix(name, prefix) || !slices.Contains(d.machines, name+":node")
	})
}

// initArgs returns the arguments of "rubato init".
func (d *dayLayout) initArgs(hosts map[string]*machine) []string {
	var words []string
	for i, word := range d.machines {
		if d.region {
			zone, _, _ := strings.Cut(word, "-")
			word = zone + "/" + word
		}
		words = append(words, word+"="+hosts[d.names()[i]].addr)
	}
	if d.region {
		return []string{"hub=" + hosts["hub"].addr, "--region", "eu:" + strings.Join(words, ",")}
	}
	return append(words, "--servers", strings.Join(d.names()[:dayServers], ","))
}

func (c *cluster) startDay() error {
	c.hosts = map[string]*machine{}
	for i, name := range c.day.names() {
		m, err := newMachine(i)
		if err != nil {
			return err
		}
		c.hosts[name] = m
	}
	if err := c.init(c.day.initArgs(c.hosts)...); err != nil {
		return err
	}
	for _, name := range c.day.zones {
		trust, err := c.startZone(name, c.hosts[name+"-1"].addr, c.hosts[name+"-2"].addr)
		if err != nil {
			return err
		}
		c.trust = trust
		z := c.zones[len(c.zones)-1]
		for _, worker := range c.day.workers(name) {
			p := c.siteProcess(worker, c.hosts[worker].addr, trust)
			p.ready = strings.Replace(p.ready, ":7070", ":7090", 1)
			z.nodes = append(z.nodes, p)
		}
		if err := all(z.nodes, (*process).start); err != nil {
			return err
		}
	}
	c.nats = "tls://" + c.hosts[c.day.names()[0]].addr + ":4222"
	c.natsAuth = []nats.Option{nats.Secure(c.trust.Clone()), nats.UserCredentials(c.admin("admin.creds"))}
	if !c.day.region {
		return nil
	}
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

// testMaintenanceDay restarts every machine under load, then the workers under a single caller, and then drops the
// packets of each server. It returns a row of the table for each part.
func testMaintenanceDay(t *testing.T, day *dayLayout) (rows []row) {
	if !inside() {
		needtest.Lacks(t, "only root may make networks")
	}
	c := newCluster(t, options{day: day, copies: rareFunctions})
	l := startLoad(c, 50*time.Millisecond, time.Minute)
	pause(10 * time.Second) // until the sandboxes are warm
	v := restartInTurn(t, l, slices.Values(day.names()))
	if day.region && 4*v.forwarded < v.keyed+v.other {
		t.Errorf("only %d of %d calls went to their home zone", v.forwarded, v.keyed+v.other)
	}
	checkCallersRanOnce(t, l)
	title := "maintenance day, " + day.name + ": "
	rows = append(rows, row{title + "every machine restarts", v})

	v = restartInTurn(t, startSingleCaller(c), c.lastUsedNodes(t))
	rows = append(rows, row{title + "workers restart under a single caller", v})

	l = startLoad(c, 50*time.Millisecond, time.Minute)
	for _, name := range day.names()[:dayServers] {
		pause(term.InheritFor) // the failures are independent of each other
		must(t, silence(l, name))
		must(t, c.awaitHealthy())
	}
	pause(day.silence) // TCP doubles its pauses, so it has retransmitted to the last server by then
	v = finish(t, l)
	checkCallersRanOnce(t, l)
	checkOnlyTheirCallsFailed(t, l)
	title += fmt.Sprintf("each server's packets are dropped for %.0f s", day.silence.Seconds())
	return append(rows, row{title, v})
}

// restartInTurn restarts machines gracefully, and then ends the load. No call may fail.
func restartInTurn(t *testing.T, l *load, names iter.Seq[string]) *verdict {
	must(t, l.c.awaitHealthy())
	for name := range names {
		must(t, restart(l, nil, l.c.process(name)))
		must(t, l.c.awaitHealthy())
	}
	v := finish(t, l)
	if v.late+v.failed > 0 {
		t.Errorf("%d of %d calls failed during the restarts", v.late+v.failed, v.keyed+v.other)
	}
	return v
}

// idleRestarts is how often the single caller's node restarts. Only some shutdowns cross a dispatch.
const idleRestarts = 16

// lastUsedNodes yields the node of the latest execution, idleRestarts times.
func (c *cluster) lastUsedNodes(t *testing.T) iter.Seq[string] {
	return func(yield func(string) bool) {
		for range idleRestarts {
			pause(time.Second) // until the caller has a warm sandbox again
			runs, err := readLedger(c.ledger())
			must(t, err)
			more := yield(runs[len(runs)-1].node)
			if !more {
				return
			}
		}
	}
}

// startSingleCaller makes one call of 1 ms after another, without a key. A node is then idle while a dispatch is on its
// way, and an idle node exits at once.
func startSingleCaller(c *cluster) *load {
	ctx, cancel := context.WithCancel(context.Background())
	l, z := &load{c: c, began: time.Now(), stop: cancel}, c.zones[0]
	l.wg.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			next := call{kind: plain, key: fmt.Sprint("single-", n), zone: z.name, work: time.Millisecond}
			l.call(z, &next, 0)
			l.calls = append(l.calls, next) // nobody reads them before the load has ended
		}
	})
	return l
}

// silence lets the bridge drop a machine's packets. Its link stays up, so its kernel notices nothing.
func silence(l *load, name string) error {
	m := l.c.hosts[name]
	if err := ip("link set " + m.port + " nomaster"); err != nil {
		return err
	}
	l.record(event{what: "cut " + name, node: name, silence: l.c.day.silence})
	pause(l.c.day.silence)
	return ip("link set " + m.port + " master hub")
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
		if !slices.ContainsFunc(l.events, func(e event) bool { return c.usedMachineOf(l.c.day, &e, own) }) {
			t.Errorf("%s %s call %s at %s failed: %v; %s", c.kind, c.variant, c.key, c.gateway, c.err,
				timeline(c, own, l.events))
		}
	}
}

// usedMachineOf reports whether the call's gateway or node was on a machine while that was silent.
func (c *call) usedMachineOf(day *dayLayout, e *event, runs []run) bool {
	overlaps := c.began.Before(e.at.Add(day.silence+near)) && c.began.Add(c.took).After(e.at.Add(-reported))
	hasNode := slices.Contains(day.machines, e.node+":node")
	ranThere := slices.ContainsFunc(runs, func(r run) bool { return r.node == e.node })
	sentThere := hasNode && len(runs) == 0 && strings.Contains(c.err.Error(), "its node was lost")
	// A nested call passes the gateway of its caller's leader.
	nestedThere := c.nestedCallFailed() &&
		slices.ContainsFunc(runs, func(r run) bool { return r.in(e.node[:strings.Index(e.node, "-")]) })
	return overlaps && (c.gateway == e.node || ranThere || sentThere || nestedThere)
}
