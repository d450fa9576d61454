package servers

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"

	"github.com/rubato-faas/rubato/api"
)

// CheckSite reports whether name can be the name of a site.
func CheckSite(name string) error {
	if name == api.HubName {
		return fmt.Errorf("%w: site %q: the rest of the cluster has this name: choose another one", api.ErrInvalid, name)
	}
	return api.CheckName("site", name)
}

// Hub is where a site's servers connect to. While the link is down, the site works alone.
type Hub struct {
	// Addresses are the hub's servers: HOST:PORT, with their Ports.Leaf. No others are used, so that they can be
	// forwarded ports or relays. Empty at the hub.
	Addresses []string
	// Credentials is the file of the hub's user for this site. Its account must be among Config.Accounts.
	Credentials string
	// Proxy is an HTTP proxy for the link, or nil. TLSFirst begins the link with the TLS handshake, so that a firewall
	// sees nothing else. Both need Config.TLS, as does Joined, which says that this is a joined site.
	Proxy            *url.URL `json:"-"`
	TLSFirst, Joined bool
	// Metered saves the traffic of probes.
	Metered bool
	// Forwarding, if set, reports whether calls cross the link. It then does not move to a nearer server.
	Forwarding func() bool `json:"-"`
}

// The site closes a silent link after four to five intervals, and the hub at most one later. The NATS server has one
// interval for links and clients. Pings cost little: daemons send more often anyway.
const (
	linkPing   = time.Second
	linkMissed = 4
)

const (
	// linkRetry is the time between two attempts to connect to the hub. The server adds up to the same at random.
	linkRetry = 500 * time.Millisecond
	// linkDial limits the connection to one address, and then the wait for the hub's first message. The first packet of
	// a connection is retransmitted after one second, so it may be lost once.
	linkDial = 2 * time.Second
	// linkFallback is how long the hub waits for a site that begins with TLS. Other sites wait for the hub to begin.
	linkFallback = 250 * time.Millisecond
)

// addLink sets the options for the link between a site and its hub, on either side.
func addLink(o *server.Options, cfg Config) error {
	if cfg.Domain != "" {
		if err := api.CheckName("domain", cfg.Domain); err != nil {
			return err
		}
		o.JetStreamDomain = cfg.Domain
	}
	if cfg.Ports.Leaf == 0 && len(cfg.Hub.Addresses) == 0 {
		return nil
	}
	if o.JetStreamDomain == "" {
		return fmt.Errorf("%w: no domain: a hub and its sites need one each, to reach each other's streams", api.ErrInvalid)
	}
	o.PingInterval, o.MaxPingsOut = cmp.Or(o.PingInterval, linkPing), cmp.Or(o.MaxPingsOut, linkMissed)
	if l := &o.LeafNode; cfg.Ports.Leaf != 0 {
		l.Host, l.Port, l.NoAdvertise = cfg.Listen, cfg.Ports.Leaf, true
		l.TLSConfig, l.TLSTimeout = o.TLSConfig, tlsSeconds
		if o.TLSConfig != nil {
			l.TLSHandshakeFirst = true
			l.TLSHandshakeFirstFallback = linkFallback
		}
	}
	if len(cfg.Hub.Addresses) == 0 {
		return nil
	}
	// The hub tells servers apart by the names of cluster and server, and machines of two sites may have the same name.
	o.Cluster.Name = "rubato-" + o.JetStreamDomain
	o.LeafNode.ReconnectInterval = linkRetry
	r := &server.RemoteLeafOpts{
		Credentials: cfg.Hub.Credentials, DialTimeout: linkDial, FirstInfoTimeout: linkDial, IgnoreDiscoveredServers: true,
		NoRandomize: true, // Start has sorted them
	}
	for _, addr := range cfg.Hub.Addresses {
		if host, port, err := net.SplitHostPort(addr); err != nil || host == "" || port == "" {
			return fmt.Errorf("%w: hub %q: want HOST:PORT", api.ErrInvalid, addr)
		}
		r.URLs = append(r.URLs, &url.URL{Scheme: "nats-leaf", Host: addr})
	}
	if len(o.TrustedOperators) > 0 {
		if cfg.Hub.Credentials == "" {
			return fmt.Errorf("%w: no credentials for the hub", api.ErrInvalid)
		}
		user, err := ReadUser(cfg.Hub.Credentials)
		if err != nil {
			return fmt.Errorf("credentials for the hub: %w", err)
		}
		r.LocalAccount = cmp.Or(user.IssuerAccount, user.Issuer)
	}
	o.LeafNode.Remotes = []*server.RemoteLeafOpts{r}
	return nil
}

// ReadUser returns the NATS user of a credentials file.
func ReadUser(file string) (*jwt.UserClaims, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	token, err := jwt.ParseDecoratedJWT(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	user, err := jwt.DecodeUserClaims(token)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, errors.Join(api.ErrInvalid, err))
	}
	return user, nil
}

// CheckSeed fails unless a credentials file or seed file has an NKey seed.
func CheckSeed(file string) error {
	text, err := os.ReadFile(file)
	if err == nil {
		_, err = jwt.ParseDecoratedNKey(text)
	}
	return err
}
