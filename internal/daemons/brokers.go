package daemons

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/broker/kafkabroker"
	"github.com/rubato-faas/rubato/internal/broker/mqttbroker"
	"github.com/rubato-faas/rubato/internal/broker/natsbroker"
	"github.com/rubato-faas/rubato/internal/broker/spool"
)

// drivers returns a driver for each kind of broker. None connects before a source uses it.
func (z *Zone) drivers() map[broker.Kind]broker.Driver {
	return map[broker.Kind]broker.Driver{
		broker.MQTT: mqttbroker.New(z.spool()), broker.Kafka: kafkabroker.Driver{}, broker.NATS: &natsbroker.Driver{},
	}
}

// spool returns the zone's spool. Like asynchronous calls, its messages leave the last of the disks to accepted work.
func (z *Zone) spool() *spool.Store {
	cfg := z.cfg.Spool
	cfg.Zone, cfg.Replicas = z.cfg.Zone.Zone, z.cfg.Async.Replicas
	return spool.New(z.conn.js, cfg, z.conn.checkSpace, z.log)
}

// brokers returns the brokers of the scheduler's settings. It needs the connection to NATS.
func (z *Zone) brokers() (broker.Directory, error) {
	configured, nc := z.cfg.ownServers(), z.conn.bus.Conn()
	return broker.NewDirectory(z.cfg.Brokers, z.drivers(), func() []string {
		return slices.Concat(configured, hostPorts(nc.DiscoveredServers(), natsPort))
	})
}

// The default ports of the cluster's servers.
const (
	natsPort = "4222"
	etcdPort = "2379"
)

// ownServers returns the addresses that cannot be a broker's.
func (c *ZoneConfig) ownServers() []string {
	all := slices.Concat(c.Servers, hostPorts(c.Etcd.Endpoints, etcdPort))
	if c.NATS.InProcess == nil { // otherwise the URLs are not used, and may be the default
		all = append(all, hostPorts(c.NATS.URLs, natsPort)...)
	}
	return all
}

// hostPorts returns HOST:PORT for each URL. The scheme and the port are optional.
func hostPorts(urls []string, defaultPort string) (out []string) {
	for _, server := range urls {
		if !strings.Contains(server, "://") {
			server = "tcp://" + server
		}
		if u, err := url.Parse(server); err == nil {
			out = append(out, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPort)))
		}
	}
	return out
}
