// Package peers lets the nodes of a zone fetch files from each other, over HTTP with mutual TLS. Each node makes a key
// at its start, which never leaves its memory. The zone's leader tells a receiver the fingerprint of its source, and
// tells the source who may read which files. The package neither chooses sources nor verifies contents; noded does
// the latter. A Node is safe for concurrent use.
package peers

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// Timeout is how long a peer may be silent.
	Timeout = 5 * time.Second
	// connectTimeout allows for one lost SYN.
	connectTimeout = 2 * time.Second
	// permitWait is how long a request waits for its permit and its file, which may follow it.
	permitWait = 2 * time.Second
	// permitTTL is how long a permit lasts without a read.
	permitTTL = time.Minute
	// maxConns also limits the handshakes of strangers. Further connections wait.
	maxConns = 64
	// Further permits than maxPermits are ignored, and their readers use the object store.
	maxPermits = 4096
	chunkBytes = 64 << 10
)

// DefaultPort is the port that rubato init configures.
const DefaultPort = 7091

// Config is that of a node's listener.
type Config struct {
	Listen string `koanf:"listen" doc:"HOST:PORT for other nodes to fetch files, usually :7091; empty is off"`
	// Advertise is needed if other nodes reach this one at another address than NATS sees.
	Advertise string `koanf:"advertise" doc:"HOST:PORT that they use (default: listen, or as NATS sees it)"`
}

// Validate reports all errors.
func (c Config) Validate() error {
	var v api.Validator
	for _, address := range []string{c.Listen, c.Advertise} {
		_, _, err := net.SplitHostPort(address)
		v.Require(address == "" || err == nil, "peers: address %q: want HOST:PORT or :PORT", address)
	}
	return v.Err()
}

// Deps are what a Node uses of its daemon.
type Deps struct {
	// Host is advertised if the configuration names none.
	Host string
	// Open opens a file. If that is still growing, reads wait for it.
	Open func(ctx context.Context, path string) (io.ReadCloser, error)
	// LinkMbps limits all uploads together; 0 means no limit.
	LinkMbps float64
}

// Node is one node's server and client.
type Node struct {
	// Address and Key are those of wire.Peer.
	Address, Key string

	deps        Deps
	certificate tls.Certificate
	server      *http.Server
	serving     sync.WaitGroup
	link        *rate.Limiter

	mu      sync.Mutex
	permits []*permit
}

type permit struct {
	reader, tenant string
	paths          []string
	expires        atomic.Int64 // in Unix seconds
	revoked        atomic.Bool
}

func (p *permit) renew() { p.expires.Store(time.Now().Add(permitTTL).Unix()) }

func (p *permit) ended() bool { return p.revoked.Load() || time.Now().Unix() > p.expires.Load() }

// Start listens until Close.
func Start(cfg Config, deps Deps) (*Node, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	if err != nil {
		return nil, err
	}
	ln, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return nil, err
	}
	n := &Node{
		Address: cmp.Or(cfg.Advertise, ln.Addr().String()), Key: fingerprint(der), deps: deps,
		certificate: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private},
		link:        rate.NewLimiter(rate.Inf, chunkBytes),
	}
	if at := ln.Addr().(*net.TCPAddr); at.IP.IsUnspecified() && cfg.Advertise == "" {
		n.Address = net.JoinHostPort(deps.Host, strconv.Itoa(at.Port))
	}
	if deps.LinkMbps > 0 { // the rest keeps the link's queue empty for heartbeats and results
		n.link.SetLimit(rate.Limit(0.9 * deps.LinkMbps * 1e6 / 8))
	}
	n.server = &http.Server{
		Handler: http.HandlerFunc(n.serve), ReadTimeout: Timeout, MaxHeaderBytes: 4 << 10,
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	}
	n.server.SetKeepAlivesEnabled(false)
	ln = tls.NewListener(netutil.LimitListener(ln, maxConns), &tls.Config{
		Certificates: []tls.Certificate{n.certificate}, ClientAuth: tls.RequireAnyClientCert,
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true,
	})
	n.serving.Go(func() { _ = n.server.Serve(ln) }) // it fails only after Close
	return n, nil
}

func fingerprint(certificate []byte) string { return fmt.Sprintf("%x", sha256.Sum256(certificate)) }

// Close aborts all uploads.
func (n *Node) Close() {
	_ = n.server.Close() // nothing is buffered
	n.serving.Wait()
}

// Permit lets the node with the key reader fetch a tenant's files, by their base names.
func (n *Node) Permit(reader, tenant string, paths []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.permits = slices.DeleteFunc(n.permits, (*permit).ended)
	if len(n.permits) < maxPermits {
		p := &permit{reader: reader, tenant: tenant, paths: paths}
		p.renew()
		n.permits = append(n.permits, p)
	}
}

// Revoke ends a tenant's permits, and aborts their uploads.
func (n *Node) Revoke(tenant string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.permits {
		if p.tenant == tenant {
			p.revoked.Store(true)
		}
	}
}

func (n *Node) findPermit(reader, name string) (_ *permit, path string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.permits {
		for _, path := range p.paths {
			if p.reader == reader && filepath.Base(path) == name && !p.ended() {
				return p, path
			}
		}
	}
	return nil, ""
}

// serve responds in the same way to a missing permit and to a missing file.
func (n *Node) serve(w http.ResponseWriter, r *http.Request) {
	reader := fingerprint(r.TLS.PeerCertificates[0].Raw)
	waiting, cancel := context.WithTimeout(r.Context(), permitWait)
	defer cancel()
	for range tasks.Poll(waiting, 10*time.Millisecond) {
		p, path := n.findPermit(reader, strings.TrimPrefix(r.URL.Path, "/"))
		if p == nil {
			continue
		}
		file, err := n.deps.Open(r.Context(), path)
		if err != nil {
			continue
		}
		err = n.upload(r.Context(), w, file, p)
		if err != nil {
			panic(http.ErrAbortHandler) // so that a part does not look complete
		}
		return
	}
	w.WriteHeader(http.StatusForbidden)
}

func (n *Node) upload(ctx context.Context, w http.ResponseWriter, file io.ReadCloser, p *permit) error {
	defer file.Close()
	conn, chunk := http.NewResponseController(w), make([]byte, chunkBytes)
	for !p.revoked.Load() {
		p.renew()
		size, err := file.Read(chunk)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = n.link.WaitN(ctx, size)
		}
		if err == nil {
			err = conn.SetWriteDeadline(time.Now().Add(permitTTL))
		}
		if err == nil {
			_, err = w.Write(chunk[:size])
		}
		if err != nil {
			return err
		}
	}
	return api.ErrCanceled
}

// Get requests a file from another node. The caller limits its time, and verifies it.
func (n *Node) Get(ctx context.Context, from *wire.Peer, name string) (io.ReadCloser, error) {
	transport := &http.Transport{
		DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSHandshakeTimeout: Timeout,
		DisableKeepAlives: true, DisableCompression: true,
		TLSClientConfig: &tls.Config{
			Certificates: []tls.Certificate{n.certificate}, MinVersion: tls.VersionTLS13,
			InsecureSkipVerify: true, // there is no authority: VerifyConnection pins the certificate
			VerifyConnection: func(s tls.ConnectionState) error {
				if fingerprint(s.PeerCertificates[0].Raw) != from.Key {
					return errors.New("another server has its address")
				}
				return nil
			},
		},
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+from.Address+"/"+name, nil)
	if err != nil {
		return nil, err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errors.Join(errors.New(resp.Status), resp.Body.Close())
	}
	return resp.Body, nil
}
