package servers

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// The NATS server's own dialer has no timeout between the TLS handshake and the hub's next message, so it would wait
// for ever for a hub that is lost just then. Nor does it suit a shop's network: it retries a rejected link twice a
// second, resolves the hub's name although there is a proxy, needs the right date, and waits only 2 s for the reply to
// its CONNECT. So with TLS, it dials a tunnel on loopback instead, one for each address of the hub:
//
//  1. The NATS server begins a TLS handshake with the tunnel, whose server name is a secret of this process. The tunnel
//     closes the connections of other local programs, which could otherwise occupy it.
//  2. The tunnel connects to the hub, completes that TLS handshake, and reads the hub's first message (INFO). It passes
//     that message on, and then copies bytes in both directions. The NATS server authenticates at the hub as usual.
//  3. On a slow link of a joined site, the first INFO also gets the permissions that a second one would bring. It loses
//     the promise of that one, and the offer of compression, which would repeat the promise. The NATS server then
//     counts the link as established without waiting.
//  4. During a backoff, the tunnel closes each connection at once, which costs no traffic.

const (
	// slowHandshake is the time of a TLS handshake from which a link counts as slow.
	slowHandshake = time.Second
	// patientDial replaces linkDial after a failure, and on a slow link. It allows a round trip of 4 s.
	patientDial = 5 * time.Second
	// minSilenceTimeout is the least time for which the hub may send nothing.
	minSilenceTimeout = 2 * patientDial
	// rejectionTimeout is how soon the hub closes a link whose credentials it rejects.
	rejectionTimeout = 4 * time.Second
	// Each rejection doubles the pause, from linkRetry to maxRejectedPause. One costs about 6 kB.
	maxRejectedPause = 5 * time.Minute
	// Attempts without a reply cost little. After freeFailures, they pause for failedPause.
	freeFailures = 60
	failedPause  = 10 * time.Second
)

// tunnel leads to one address of the hub. It serves one connection at a time.
type tunnel struct {
	hub     Hub
	address string
	tls     *tls.Config
	ln      net.Listener
	secret  string
	log     *slog.Logger

	silenceTimeout atomic.Int64 // a time.Duration, which each start of the NATS server sets
	moved          atomic.Bool  // this side has closed the current link, in order to move it

	mu                   sync.Mutex // held while a connection is carried
	warnings             rate.Sometimes
	failures, rejections int // in a row
	slow                 bool
	pausedUntil          time.Time
}

// startTunnels starts the tunnels of a site or region with TLS. They outlive restarts of the NATS server.
func (s *Servers) startTunnels(log *slog.Logger) error {
	hub := s.cfg.Hub
	if !s.cfg.TLS.Enabled() {
		return nil
	}
	client, err := s.cfg.TLS.Client()
	if err != nil {
		return err
	}
	secret := strings.ToLower(rand.Text())
	for _, address := range hub.Addresses {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return fmt.Errorf("servers link: %w", err)
		}
		t := &tunnel{hub: hub, address: address, tls: client, ln: ln, secret: secret, log: log}
		t.warnings.Interval = time.Minute
		s.tunnels = append(s.tunnels, t)
		s.watcher.Go(func() { t.run(s.watcher.Ctx) })
	}
	return nil
}

// useTunnels makes the link of addLink dial the tunnels, if there are any.
func (s *Servers) useTunnels(o *server.Options) {
	pingTimeout := o.PingInterval * time.Duration(o.MaxPingsOut+2) // by then, the NATS server has given up
	for i, t := range s.tunnels {
		t.silenceTimeout.Store(int64(max(pingTimeout, minSilenceTimeout)))
		r := o.LeafNode.Remotes[0]
		r.URLs[i] = &url.URL{Scheme: "nats-leaf", Host: t.ln.Addr().String()}
		r.TLS = true
		r.TLSTimeout = tlsSeconds
		r.TLSHandshakeFirst = true
		// This process holds the port, and the tunnel verifies the hub.
		r.TLSConfig = &tls.Config{InsecureSkipVerify: true, ServerName: t.secret}
		r.FirstInfoTimeout = time.Minute // the tunnel gives up first
	}
}

func (t *tunnel) run(ctx context.Context) {
	context.AfterFunc(ctx, func() { _ = t.ln.Close() })
	var connections sync.WaitGroup
	defer connections.Wait()
	for ctx.Err() == nil {
		local, err := t.ln.Accept()
		if err != nil {
			tasks.Sleep(ctx, linkRetry) // the process may be out of descriptors
			continue
		}
		connections.Go(func() { t.serve(ctx, local) })
	}
}

// serve carries a connection if it is the NATS server's.
func (t *tunnel) serve(ctx context.Context, plain net.Conn) {
	defer func() { _ = plain.Close() }() // nothing is left to write
	local := tls.Server(plain, &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if subtle.ConstantTimeCompare([]byte(hello.ServerName), []byte(t.secret)) != 1 {
			return nil, errors.New("not the NATS server")
		}
		return t.tls.GetClientCertificate(nil)
	}})
	handshake, cancel := context.WithTimeout(ctx, patientDial)
	defer cancel()
	if local.HandshakeContext(handshake) != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Now().Before(t.pausedUntil) {
		return
	}
	err := t.carry(ctx, local)
	t.pausedUntil = time.Now().Add(t.pauseAfter(err))
	if err != nil && ctx.Err() == nil {
		t.warnings.Do(func() { t.log.Warn("no link to the hub; retrying", "address", t.address, "err", err) })
	}
}

// pauseAfter counts the outcome of an attempt, and returns the time until the next one.
func (t *tunnel) pauseAfter(err error) time.Duration {
	if err == nil {
		t.failures = 0
		t.rejections = 0
		return 0
	}
	t.failures++
	savesAttempts := t.hub.Joined || t.hub.Metered || t.hub.Proxy != nil
	if !savesAttempts { // a region must be back as soon as its hub is
		return 0
	}
	if errors.Is(err, errRejected) {
		t.rejections++
		const doublings = 10 // enough for the maximum
		return min(linkRetry<<min(t.rejections-1, doublings), maxRejectedPause)
	}
	if t.failures > freeFailures {
		return failedPause
	}
	return 0
}

// carry returns when the link is closed. Its error says why it was never established, or that the hub is silent.
func (t *tunnel) carry(ctx context.Context, local *tls.Conn) error {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	t.moved.Store(false)
	step := linkDial
	if t.slow || t.failures > 0 {
		step = patientDial
	}
	remote, err := t.hub.dial(ctx, t.address, t.tls, step)
	if err != nil {
		return err
	}
	t.slow = remote.handshake >= slowHandshake
	if t.slow && t.hub.Joined { // the permissions of other sites are not known here
		remote.info["export"] = fmt.Appendf(nil, `{"allow":[%q]}`, wire.SubjectUp("*"))
		remote.info["import"] = fmt.Appendf(nil, `{"allow":[%q]}`, wire.SubjectDown("*"))
		delete(remote.info, "info_on_connect")
		delete(remote.info, "compression")
		remote.info["leafnode_urls"] = json.RawMessage("[]") // without either, NATS takes it for a port for clients
	}
	info, _ := json.Marshal(remote.info) // it was decoded from JSON
	if _, err := fmt.Fprintf(local, "INFO %s\r\n", info); err != nil {
		return err
	}
	began := time.Now()
	context.AfterFunc(ctx, func() { _ = local.NetConn().Close() })
	wait := tasks.Background(ctx, func(context.Context) {
		_, _ = io.Copy(remote, local) // NATS logs why a link is closed
		hangUp()
	})
	_, err = io.Copy(local, timedReader{remote, time.Duration(t.silenceTimeout.Load())})
	hangUp()
	wait()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("the hub is silent: %w", err)
	}
	if time.Since(began) < rejectionTimeout && !t.moved.Load() {
		return fmt.Errorf("the hub has %w the link: the site may be revoked", errRejected)
	}
	return nil
}

// timedReader gives each read a timeout. Pings alone would not free the tunnel of a lost hub: they begin only after the
// handshake, and a tunnel that is blocked in a write does not notice that the NATS server has closed the link.
type timedReader struct {
	conn    net.Conn
	timeout time.Duration
}

func (r timedReader) Read(p []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(r.timeout)) // it fails only if the read does
	return r.conn.Read(p)
}
