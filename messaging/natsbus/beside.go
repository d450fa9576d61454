package natsbus

import (
	"log/slog"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

// ConnectBeside makes a second connection, which uses the same server as b and moves when b does. So it leaves a silent
// server as fast as b, although its own pings are slow. If that server does not accept it, it takes another one. Call
// it at most once for b, with the same URLs.
func (b *Bus) ConnectBeside(cfg Config, log *slog.Logger) (*Bus, error) {
	if !cfg.hasChoice() {
		return Connect(cfg, log)
	}
	second, err := connect(cfg, log, b)
	if err == nil {
		b.second.Store(second)
		b.moveSecond() // b may have moved meanwhile
	}
	return second, err
}

// position is the server of a connection that another one follows.
type position struct {
	host string // as in its URL, with the port
	// socket is the connection to that server. leftSilent: the one before it was given up as silent.
	socket     *socket
	leftSilent bool
	// attempts counts those of the second connection to get there.
	attempts atomic.Int32
}

// maxFollowAttempts limits them. The library then takes any server.
const maxFollowAttempts = 3

// hostOf returns the host and port in the URL of a server, which need not have a scheme.
func hostOf(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return address
	}
	return u.Host
}

// following returns the URLs and the options of a connection that follows b.
func (b *Bus) following(cfg *Config) ([]string, []nats.Option) {
	urls := slices.Clone(cfg.URLs)
	host := b.position.Load().host
	if i := slices.IndexFunc(urls, func(u string) bool { return hostOf(u) == host }); i > 0 {
		urls[0], urls[i] = urls[i], urls[0]
	}
	choose := func(pool []nats.Server, _ nats.ServerInfo) (*nats.Server, time.Duration) {
		at := b.position.Load()
		attempt := at.attempts.Add(1)
		i := slices.IndexFunc(pool, func(s nats.Server) bool { return s.URL.Host == at.host })
		switch {
		case i < 0 || attempt > maxFollowAttempts:
			return nil, 0
		case attempt == 1:
			return &pool[i], 0
		}
		return &pool[i], cfg.ReconnectWait // b may be about to move
	}
	return urls, []nats.Option{nats.DontRandomize(), nats.ReconnectToServer(choose)}
}

// connected runs after each handshake.
func (b *Bus) connected(nc *nats.Conn) {
	s := b.sockets.current.Load()
	if s == nil { // the server is in this process
		return
	}
	s.established.Store(true)
	previous := b.position.Load()
	leftSilent := previous != nil && previous.socket.silent.Load()
	b.position.Store(&position{host: hostOf(nc.ConnectedUrl()), socket: s, leftSilent: leftSilent})
	b.moveSecond()
	if b.first != nil && b.first.position.Load().attempts.Load() == 0 { // that one has moved during this handshake
		b.first.moveSecond()
	}
}

// moveSecond makes the connection that follows b reconnect, if it uses another server.
func (b *Bus) moveSecond() {
	second := b.second.Load()
	if second == nil {
		return
	}
	own, other := b.sockets.current.Load(), second.sockets.current.Load()
	if other.established.Load() && other.RemoteAddr().String() != own.RemoteAddr().String() {
		if b.position.Load().leftSilent { // the second one's checks are too slow to know that yet
			other.silent.Store(true)
		}
		other.abandon()
	}
}
