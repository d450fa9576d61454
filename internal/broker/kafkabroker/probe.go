package kafkabroker

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
)

// probeBackoff is the pause between a probe's attempts. It makes one per address, and two more.
const probeBackoff = 20 * time.Millisecond

// probe is a short-lived client outside the group. It records how far each connection got: Kafka responds to most wrong
// settings by closing the connection, and only the step at which it does so tells them apart.
type probe struct {
	sub    *broker.Subscription
	client *kgo.Client

	mu sync.Mutex
	// failures has the addresses that have not served a request since their latest connection attempt.
	failures map[string]failure
}

// step is a part of setting up a connection.
type step int

const (
	stepDial step = iota
	stepVersions
	stepLogin
	stepRequest
)

// failure has context.DeadlineExceeded while its step is in progress.
type failure struct {
	step step
	err  error
}

var _ kgo.HookBrokerRead = (*probe)(nil)

// withProbe calls use, and returns its error in words for the tenant.
func withProbe(ctx context.Context, s *broker.Subscription, use func(*probe) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p := &probe{sub: s, failures: map[string]failure{}}
	client, err := newClient(ctx, s, kgo.Dialer(p.dial), kgo.WithHooks(p), kgo.RequestRetries(len(s.Addresses)+1),
		kgo.RetryBackoffFn(func(int) time.Duration { return probeBackoff }))
	if err != nil {
		return err
	}
	p.client = client
	err = p.diagnose(use(p))
	cancel()
	client.Close()
	return err
}

func (p *probe) dial(ctx context.Context, _, address string) (net.Conn, error) {
	p.record(address, stepDial, context.DeadlineExceeded)
	conn, err := dial(ctx, &p.sub.Endpoint, address)
	if err != nil {
		p.record(address, stepDial, err)
		return nil, err
	}
	p.record(address, stepVersions, context.DeadlineExceeded)
	return conn, nil
}

// OnBrokerRead is called after each response, or the failure to read one.
func (p *probe) OnBrokerRead(b kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	at := stepRequest
	switch key {
	case kmsg.ApiVersions.Int16():
		at = stepVersions
	case kmsg.SASLHandshake.Int16(), kmsg.SASLAuthenticate.Int16():
		at = stepLogin
	}
	p.record(net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), at, err)
}

func (p *probe) record(address string, at step, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		delete(p.failures, address)
	} else {
		p.failures[address] = failure{at, err}
	}
}

// diagnose blames a connection, unless Kafka has responded. A wrong setting comes first, then an advertised address,
// because one unreachable bootstrap address among several does no harm.
func (p *probe) diagnose(err error) error {
	_, responded := errors.AsType[*kerr.Error](err)
	if err == nil || responded || errors.As(err, new(explained)) {
		return explain(p.sub, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var wrong, advertised, other error
	for _, address := range slices.Sorted(maps.Keys(p.failures)) {
		switch e := p.failures[address].explain(&p.sub.Endpoint, address); {
		case errors.Is(e, api.ErrInvalid):
			wrong = e
		case !slices.Contains(p.sub.Addresses, address):
			advertised = e
		default:
			other = e
		}
	}
	return cmp.Or(wrong, advertised, other, explain(p.sub, err))
}

func (f failure) explain(e *broker.Endpoint, address string) error {
	_, handshake := errors.AsType[handshakeError](f.err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](f.err)
	op, _ := errors.AsType[*net.OpError](f.err)
	switch {
	case untrusted:
		return invalid("%s: %v: check the broker's CA certificate and server name", address, f.err)
	case op != nil && op.Op == "remote error":
		return invalid("%s rejected the TLS connection (%v): check the client certificate", address, op.Err)
	case f.step == stepDial && !handshake:
		return f.unreachable(e, address)
	case isTimeout(f.err):
		return unavailable("%s accepts connections but does not reply: check the port and the TLS setting", address)
	case handshake:
		return invalid("%s does not speak TLS (%v): turn TLS off for this broker, or use its TLS port", address, f.err)
	case f.step == stepVersions && e.TLS == nil:
		return invalid("%s does not speak Kafka without TLS: turn TLS on for this broker, or check the port", address)
	case f.step == stepVersions:
		return invalid("%s does not speak Kafka: check the port and the client certificate", address)
	case f.step == stepLogin:
		return invalid("%s closed the connection during the login: %s", address, checkLogin)
	case e.User == "":
		return invalid("%s closed the connection: if it requires SASL, give the broker or the source credentials", address)
	}
	return unavailable("%s: %v", address, f.err)
}

func (f failure) unreachable(e *broker.Endpoint, address string) error {
	kind, why := unavailable, f.err.Error()
	if isTimeout(f.err) {
		why = "no reply"
	} else if isAny(f.err, api.ErrInvalid, api.ErrDenied) {
		kind = invalid
	}
	if slices.Contains(e.Addresses, address) {
		return kind("cannot connect to %s (%s): check the address, and that Kafka runs", address, why)
	}
	return kind("cannot connect to %s, which Kafka advertises (%s): set its advertised.listeners to addresses that "+
		"the schedulers can reach", address, why)
}
