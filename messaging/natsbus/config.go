package natsbus

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rubato-faas/rubato/api"
)

// Config is for one connection.
type Config struct {
	// URLs are the servers. The nearest are tried first. With InProcess, none are needed.
	URLs []string `koanf:"urls" doc:"NATS server URLs; the nearest are tried first"`
	// Name identifies the connection in the server's list of connections.
	Name string `koanf:"name" doc:"connection name shown by the NATS server"`

	// Use at most one of CredsFile, NKeySeedFile, User and Token.
	CredsFile    string `koanf:"creds_file" doc:"credentials file with the user's JWT and NKey seed"`
	NKeySeedFile string `koanf:"nkey_seed_file" doc:"file with the user's NKey seed"`
	User         string `koanf:"user" doc:"NATS user name; excludes creds_file, nkey_seed_file and token"`
	Password     string `koanf:"password" secret:"true" doc:"NATS password"`
	Token        string `koanf:"token" secret:"true" doc:"NATS authentication token"`

	// Inbox is the prefix of reply subjects (default _INBOX.USER with User, otherwise _INBOX). Give each user its own,
	// and no permission for the others': then it cannot read their replies.
	Inbox string `koanf:"inbox" doc:"prefix of reply subjects (default: _INBOX.USER with user, otherwise _INBOX)"`

	TLS TLSFiles `koanf:"tls"`

	// ConnectTimeout limits one attempt to connect (default 2s).
	ConnectTimeout time.Duration `koanf:"connect_timeout" doc:"timeout of one connection attempt"`
	// ReconnectWait (default 250ms) is the time between attempts to reconnect. Their number is unlimited.
	// ReconnectJitter (default 500ms) is a random addition, so that thousands of nodes do not return to a restarted
	// server at the same moment.
	ReconnectWait   time.Duration `koanf:"reconnect_wait" doc:"delay between reconnection attempts"`
	ReconnectJitter time.Duration `koanf:"reconnect_jitter" doc:"maximum jitter added to reconnect_wait"`
	// ReconnectBufBytes limits the messages that are kept while there is no connection, and sent later (default 1 MiB).
	// When it is full, Publish returns api.ErrOverloaded. A larger buffer survives longer gaps but sends older
	// messages.
	ReconnectBufBytes int `koanf:"reconnect_buf_bytes" doc:"buffer for outgoing messages while disconnected"`
	// PingInterval is how often the connection is checked (default 3s). Two missed replies close it.
	PingInterval time.Duration `koanf:"ping_interval" doc:"ping interval; above 3s, a silent server is not left early"`
	// SilenceTimeout is how long a server may send nothing before the bus moves to another one (0: only PingInterval
	// applies). The bus then pings three times within it. It has no effect without several URLs. Leave it at 0 for a
	// connection that carries large transfers, since its pings queue behind them.
	SilenceTimeout time.Duration `koanf:"-"`

	// PendingMsgs and PendingBytes limit the messages that wait for a slow handler, for each subscription (default
	// 65536 messages, 64 MiB). Further messages are dropped, with a warning in the log.
	PendingMsgs  int `koanf:"pending_msgs" doc:"maximum pending messages per subscription; more are dropped"`
	PendingBytes int `koanf:"pending_bytes" doc:"maximum pending bytes per subscription; more are dropped"`

	// RequestTimeout limits a Request or Flush whose context has no deadline (default 10s).
	RequestTimeout time.Duration `koanf:"request_timeout" doc:"timeout of requests that have no deadline"`
	// DrainTimeout is how long Close waits for messages and handlers (default 5s).
	DrainTimeout time.Duration `koanf:"drain_timeout" doc:"timeout for draining the connection at shutdown"`

	// InProcess is an embedded server. Requests to it take a sixth of the time over loopback.
	InProcess nats.InProcessConnProvider `koanf:"-"`
}

// TLSFiles are PEM files. CA verifies the server. Cert and Key identify the client.
type TLSFiles struct {
	CA   string `koanf:"ca" doc:"PEM file of the CA that verifies the NATS servers"`
	Cert string `koanf:"cert" doc:"PEM file of the client certificate"`
	Key  string `koanf:"key" doc:"PEM file of the private key"`
}

// DefaultConfig connects to a NATS server on this machine.
func DefaultConfig() Config {
	return Config{
		URLs:              []string{nats.DefaultURL},
		ConnectTimeout:    2 * time.Second,
		ReconnectWait:     250 * time.Millisecond,
		ReconnectJitter:   500 * time.Millisecond,
		ReconnectBufBytes: 1 << 20,
		PingInterval:      3 * time.Second,
		PendingMsgs:       1 << 16,
		PendingBytes:      64 << 20,
		RequestTimeout:    10 * time.Second,
		DrainTimeout:      5 * time.Second,
	}
}

// Validate reports all errors at once.
func (c *Config) Validate() error {
	var errs []error
	invalid := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("%w: nats: "+format, append([]any{api.ErrInvalid}, args...)...))
	}
	if len(c.URLs) == 0 && c.InProcess == nil {
		invalid("urls: want at least one")
	}
	users := 0
	for _, s := range []string{c.CredsFile, c.NKeySeedFile, c.User, c.Token} {
		if s != "" {
			users++
		}
	}
	if users > 1 {
		invalid("creds_file, nkey_seed_file, user and token: want only one of them")
	}
	if c.Password != "" && c.User == "" {
		invalid("password: want a user, too")
	}
	if (c.TLS.Cert == "") != (c.TLS.Key == "") {
		invalid("tls.cert and tls.key: want both or none")
	}
	for _, d := range []struct {
		name string
		v    time.Duration
	}{
		{"connect_timeout", c.ConnectTimeout}, {"reconnect_wait", c.ReconnectWait}, {"ping_interval", c.PingInterval},
		{"request_timeout", c.RequestTimeout}, {"drain_timeout", c.DrainTimeout},
	} {
		if d.v <= 0 {
			invalid("%s %v: want more than 0", d.name, d.v)
		}
	}
	if c.ReconnectJitter < 0 {
		invalid("reconnect_jitter %v: want at least 0", c.ReconnectJitter)
	}
	if c.ReconnectBufBytes < 1 || c.PendingMsgs < 1 || c.PendingBytes < 1 {
		invalid("reconnect_buf_bytes %d, pending_msgs %d, pending_bytes %d: want at least 1",
			c.ReconnectBufBytes, c.PendingMsgs, c.PendingBytes)
	}
	return errors.Join(errs...)
}

// leavesSilentServer reports whether SilenceTimeout applies.
func (c *Config) leavesSilentServer() bool { return c.hasChoice() && c.SilenceTimeout > 0 }

// silentAfter is how long a server may send nothing before it counts as silent. Without SilenceTimeout, that is longer
// than the pause between two pings, and shorter than the two intervals after which the library may close the socket.
func (c *Config) silentAfter() time.Duration {
	if c.leavesSilentServer() {
		return c.SilenceTimeout
	}
	return c.PingInterval + c.PingInterval/2
}

// pings returns how often the library pings, and how many pings may have no reply. More frequent pings do not shorten
// the time after which that closes the connection.
func (c *Config) pings() (interval time.Duration, outstanding int) {
	interval = c.PingInterval
	if c.leavesSilentServer() {
		interval = min(interval, max(c.SilenceTimeout/3, time.Millisecond))
	}
	return interval, int(2 * c.PingInterval / interval)
}

// options returns the options for the client library.
func (c *Config) options(log *slog.Logger, denied *denials) ([]nats.Option, error) {
	pingInterval, maxPings := c.pings()
	opts := []nats.Option{
		nats.Name(c.Name),
		nats.Timeout(c.ConnectTimeout),
		nats.MaxReconnects(-1),
		nats.IgnoreAuthErrorAbort(), // after a restart, a server may not know its accounts yet
		nats.ReconnectWait(c.ReconnectWait),
		nats.ReconnectJitter(c.ReconnectJitter, c.ReconnectJitter),
		nats.ReconnectBufSize(c.ReconnectBufBytes),
		nats.PingInterval(pingInterval),
		nats.MaxPingsOutstanding(maxPings),
		nats.DrainTimeout(c.DrainTimeout),
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) {
			if err != nil { // nil after our own Close
				log.Warn("NATS connection lost", "err", err)
			}
		}),
		nats.ErrorHandler(func(nc *nats.Conn, sub *nats.Subscription, err error) {
			denied.note(err, nc.Stats().Reconnects > 0)
			if sub != nil {
				log.Warn("NATS error", "subject", sub.Subject, "err", err)
				return
			}
			log.Warn("NATS error", "err", err)
		}),
	}
	if c.InProcess != nil {
		opts = append(opts, nats.InProcessServer(c.InProcess))
	}
	if c.TLS.CA != "" {
		opts = append(opts, nats.RootCAs(c.TLS.CA))
	}
	if c.TLS.Cert != "" {
		opts = append(opts, nats.ClientCert(c.TLS.Cert, c.TLS.Key))
	}
	switch {
	case c.CredsFile != "":
		opts = append(opts, nats.UserCredentials(c.CredsFile))
	case c.NKeySeedFile != "":
		key, err := nats.NkeyOptionFromSeed(c.NKeySeedFile)
		if err != nil {
			return nil, fmt.Errorf("natsbus read nkey seed: %w", err)
		}
		opts = append(opts, key)
	case c.User != "":
		opts = append(opts, nats.UserInfo(c.User, c.Password), nats.CustomInboxPrefix(nats.InboxPrefix+c.User))
	case c.Token != "":
		opts = append(opts, nats.Token(c.Token))
	}
	if c.Inbox != "" {
		opts = append(opts, nats.CustomInboxPrefix(c.Inbox))
	}
	return opts, nil
}
