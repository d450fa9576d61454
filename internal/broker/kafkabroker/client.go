package kafkabroker

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/rubato-faas/rubato/internal/broker"
)

// dialTimeout limits a TCP connection and its TLS handshake. Then the client tries another address.
const dialTimeout = 2 * time.Second

// newClient returns a client whose requests fail once ctx is done. opts override the common options.
func newClient(ctx context.Context, s *broker.Subscription, opts ...kgo.Opt) (*kgo.Client, error) {
	common := []kgo.Opt{
		kgo.WithContext(ctx), kgo.SeedBrokers(s.Addresses...), kgo.ClientID(s.ClientID), kgo.DisableClientMetrics(),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) {
			return dial(ctx, &s.Endpoint, address)
		}),
	}
	if s.User != "" || s.Password != "" {
		m, err := mechanism(&s.Endpoint)
		if err != nil {
			return nil, err
		}
		common = append(common, kgo.SASL(m))
	}
	client, err := kgo.NewClient(append(common, opts...)...)
	if err != nil {
		return nil, invalid("the broker's settings: %v", err)
	}
	return client, nil
}

func mechanism(e *broker.Endpoint) (sasl.Mechanism, error) {
	if e.User == "" || e.Password == "" {
		return nil, invalid("Kafka needs both a user and a password")
	}
	switch e.Mechanism {
	case "", "plain":
		return plain.Auth{User: e.User, Pass: e.Password}.AsMechanism(), nil
	case "scram-sha-256":
		return scram.Auth{User: e.User, Pass: e.Password}.AsSha256Mechanism(), nil
	case "scram-sha-512":
		return scram.Auth{User: e.User, Pass: e.Password}.AsSha512Mechanism(), nil
	}
	return nil, invalid("SASL mechanism %q: want plain, scram-sha-256 or scram-sha-512", e.Mechanism)
}

// handshakeError is a failure of the TLS handshake, after the TCP connection was made.
type handshakeError struct{ error }

func (e handshakeError) Unwrap() error { return e.error }

// dial verifies the certificate against the address's host, unless the operator has set a server name.
func dial(ctx context.Context, e *broker.Endpoint, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := e.Dial(ctx, "tcp", address)
	if err != nil || e.TLS == nil {
		return conn, err
	}
	config := e.TLS.Clone()
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address) // Dial has accepted the address
	}
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, handshakeError{err}
	}
	return secure, nil
}
