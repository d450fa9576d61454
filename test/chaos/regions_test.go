//go:build integration

package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
)

var regionNames = []string{"us", "eu", "ap"}

// regionRTTs are the round trips between distant regions, about those between Virginia, Frankfurt and Tokyo.
var regionRTTs = map[[2]string]time.Duration{
	{"us", "eu"}: shortestRTT, {"us", "ap"}: 150 * time.Millisecond, {"eu", "ap"}: 230 * time.Millisecond,
}

const shortestRTT = 90 * time.Millisecond

// rttBetween returns the round trip between two machines of distant regions, or 0 within a region.
func rttBetween(a, b string) time.Duration {
	from, _, _ := strings.Cut(a, "-")
	to, _, _ := strings.Cut(b, "-")
	return max(regionRTTs[[2]string{from, to}], regionRTTs[[2]string{to, from}])
}

// controlTimeout is how soon after a region's failure the others must have applied a revocation and a deployment.
const controlTimeout = 30 * time.Second

// regionFaults allow no call to fail, except in a lost region.
func regionFaults() []fault {
	all := []fault{{
		name: "regions/cut", title: "each region is cut off with its hub server", none: true,
		regions: true, inject: cutRegions,
	}, {
		name: "regions/distant", title: "regions are 90 to 230 ms apart; one overflows, then each is cut off",
		none: true, regions: true, distant: true, wholeSlots: true, inject: failDistantRegions,
	}}
	for i, name := range regionNames {
		all = append(all, fault{
			name: "regions/lose-" + name, title: "region " + name + " is lost with its hub server", none: true,
			regions: true, inject: func(c *cluster, l *load) error { return loseRegion(c, l, i) },
		})
	}
	return all
}

// startRegions follows docs/guides/regions.md. Region R has the machines R-1 and R-hub.
func (c *cluster) startRegions() error {
	c.hosts = map[string]*machine{}
	var args []string
	for _, r := range regionNames {
		for _, name := range []string{r + "-hub", r + "-1"} {
			m, err := newMachine(len(c.hosts))
			if err != nil {
				return err
			}
			c.hosts[name] = m
		}
		args = append(args, r+"-hub="+c.hosts[r+"-hub"].addr, "--region", r+":"+r+"-1="+c.hosts[r+"-1"].addr)
	}
	if c.distant {
		if err := c.wan.connect(c.hosts, rttBetween); err != nil {
			return err
		}
	}
	if err := c.init(args...); err != nil {
		return err
	}
	for i, r := range regionNames {
		trust, err := c.startZone(r, c.hosts[r+"-1"].addr)
		if err != nil {
			return err
		}
		c.zones[i].nats = "tls://" + c.hosts[r+"-1"].addr + ":4222"
		c.natsAuth = []nats.Option{nats.Secure(trust.Clone()), nats.UserCredentials(c.admin("admin.creds"))}
		c.hubServers = append(c.hubServers, c.siteProcess(r+"-hub", c.hosts[r+"-hub"].addr, trust))
		if err := c.hubServers[i].start(); err != nil {
			return err
		}
	}
	return nil
}

// partition drops all packets between a region and the others, with the verb "add", until the verb "del". Callers
// still reach it. The packets are routed to this process's namespace, which forwards nothing.
func (c *cluster) partition(verb, region string) (err error) {
	for from, m := range c.hosts {
		for to, other := range c.hosts {
			if strings.HasPrefix(from, region) != strings.HasPrefix(to, region) {
				err = errors.Join(err, m.ip(fmt.Sprintf("route %s %s via %s", verb, other.addr, hub)))
			}
		}
	}
	return err
}

// failDistantRegions first lets calls cross the delayed links, and then has elections and changes depend on them.
func failDistantRegions(c *cluster, l *load) error {
	full := c.zones[0]
	l.mark("overload "+full.name, full.name, "")
	l.overload(250 * time.Millisecond) // 40 calls a second then take 10 slots of its 8
	pause(30 * time.Second)
	l.overload(0)
	l.awaitResults()
	pause(5 * time.Second) // until no call is in another region
	return cutRegions(c, l)
}

func cutRegions(c *cluster, l *load) error {
	for i, name := range regionNames {
		revoked, err := failRegion(c, l, i, func() {})
		if err := errors.Join(err, c.partition("del", name)); err != nil {
			return err
		}
		l.mark("mend "+name, name, "")
		if err := poller.Wait(name+" has caught up", func() error { return c.zones[i].rejects(revoked) }); err != nil {
			return err
		}
		pause(10 * time.Second) // load for the complete cluster
		// While this hub server lags, the next cut would be the loss of two servers.
		began := time.Now()
		err = poller.Wait(name+"-hub has caught up", func() error { return c.replicatesCode(name + "-hub") })
		if err != nil {
			return err
		}
		fmt.Printf("%s-hub took another %.1f s to catch up\n", name, time.Since(began).Seconds())
	}
	return nil
}

// replicatesCode returns nil if a hub server finds that all replicas of the functions' code are current.
func (c *cluster) replicatesCode(server string) error {
	nc, err := nats.Connect("tls://"+c.hosts[server].addr+":4222", c.natsAuth...)
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	stream, err := js.Stream(context.Background(), "OBJ_rubato_objects") // with the client's default timeout
	if err != nil {
		return err
	}
	group := stream.CachedInfo().Cluster
	if group.Leader == "" {
		return errors.New("the stream has no leader")
	}
	for _, replica := range group.Replicas {
		if !replica.Current || replica.Offline {
			return fmt.Errorf("%s lags by %d entries", replica.Name, replica.Lag)
		}
	}
	return nil
}

func loseRegion(c *cluster, l *load, i int) error {
	_, err := failRegion(c, l, i, func() {
		c.zones[i].lost = true
		c.zones[i].schedulers[0].kill()
		c.hubServers[i].kill()
	})
	return err
}

// failRegion cuts a region off and calls then. One survivor revokes a token and deploys new code, and the other must
// apply both. It returns that token.
func failRegion(c *cluster, l *load, i int, then func()) (string, error) {
	name, writer, reader := regionNames[i], c.zones[(i+1)%3], c.zones[(i+2)%3]
	ctx, cancel := context.WithTimeout(context.Background(), 2*poller.Timeout)
	defer cancel()
	settings := client.TokenSettings{Name: name, Tenant: "main", Role: api.RoleCall}
	token, err := writer.at(0, 1).CreateToken(ctx, settings)
	if errors.Is(err, api.ErrUnavailable) { // the writer's link may be moving to a nearer server
		err = poller.Wait("a token is created", func() (err error) {
			token, err = writer.at(0, 1).CreateToken(ctx, settings)
			return err
		})
	}
	if err != nil {
		return "", err
	}
	l.record(event{what: "cut " + name, zone: name, cut: true})
	if err := c.partition("add", name); err != nil {
		return "", err
	}
	then()
	began := time.Now()
	err = poller.Wait("a token is revoked without "+name, func() error {
		_, err := writer.at(0, 1).RevokeToken(ctx, token.ID)
		return cmp.Or(err, reader.rejects(token.Token))
	})
	if err == nil {
		err = c.deployAcross(ctx, "without-"+name, writer, reader)
	}
	if took := time.Since(began); err == nil && took > controlTimeout {
		err = fmt.Errorf("without %s, the revocation and the deployment took %v", name, took)
	}
	if c.zones[i].rejects(token.Token) == nil {
		err = errors.Join(err, fmt.Errorf("%s was not cut off", name))
	}
	pause(time.Until(began.Add(controlTimeout / 2))) // until all have noticed
	return token.Token, err
}

// deployAcross deploys code that no store has yet in one region, and calls it in another.
func (c *cluster) deployAcross(ctx context.Context, name string, from, to *zone) error {
	example, err := functions.Find("upper")
	if err != nil {
		return err
	}
	file := filepath.Join(c.dir, name)
	if err := os.WriteFile(file, append(example.Script(), "# "+name+"\n"...), 0o700); err != nil {
		return err
	}
	err = poller.Wait(name+" is deployed", func() error {
		cmd := exec.CommandContext(ctx, c.rubato, "deploy", name, file, "--server", from.gateways[0])
		cmd.Env = c.clientEnv()
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return poller.Wait(name+" runs in "+to.name, func() error {
		_, err := to.at(0, 1).Invoke(ctx, client.Invocation{Function: name})
		return err
	})
}

// rejects returns nil if the zone knows that a token was revoked.
func (z *zone) rejects(token string) error {
	holder := *z
	holder.token = token
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	err := holder.at(0, 1).Look(ctx, "identity", &struct{}{})
	if err != nil && strings.Contains(err.Error(), "was revoked") {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("%s accepts the token", z.name))
}
