package mqttbroker

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
)

const (
	// sessionExpiry is how long the broker is asked to keep the session of a consumer that is not connected.
	sessionExpiry = 30 * 24 * time.Hour
	// receiveMaximum limits the unacknowledged messages. The broker queues further ones, and drops them at its limit.
	receiveMaximum = 1 << 15
	// keepAlive is the silence after which the broker may close the connection.
	keepAlive = 30 * time.Second
	// connectTimeout limits the attempt at one address.
	connectTimeout = 5 * time.Second
	// firstErrorCode is the lowest reason code that is an error.
	firstErrorCode = 0x80
)

var errHangUp = errors.New("the MQTT broker has closed the connection without a reply: check its port, that it " +
	"speaks MQTT 5, and that both sides use TLS or neither")

// connect tries the addresses in turn. A persistent connection resumes the client's session; any other discards it.
func connect(ctx context.Context, e *broker.Endpoint, clientID string, persistent bool) (*conn, error) {
	hello := &packets.Connect{
		ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: clientID, CleanStart: !persistent,
		KeepAlive: uint16(keepAlive / time.Second), Properties: &packets.Properties{},
		UsernameFlag: e.User != "", Username: e.User, PasswordFlag: e.Password != "", Password: []byte(e.Password),
	}
	if persistent {
		hello.Properties.SessionExpiryInterval = new(uint32(sessionExpiry / time.Second))
		hello.Properties.ReceiveMaximum = new(uint16(receiveMaximum))
	}
	err := fmt.Errorf("%w: the MQTT broker has no address", api.ErrInvalid)
	for i, address := range e.Addresses {
		timeout := connectTimeout
		if deadline, ok := ctx.Deadline(); ok { // the caller needs some time to pass on the error
			timeout = min(timeout, time.Until(deadline)*9/10/time.Duration(len(e.Addresses)-i))
		}
		attempt, cancel := context.WithTimeout(ctx, timeout)
		c, attemptErr := connectTo(attempt, e, address, hello)
		cancel()
		if attemptErr == nil {
			return c, nil
		}
		if i == 0 || errors.Is(attemptErr, api.ErrInvalid) {
			err = attemptErr
		}
	}
	return nil, err
}

func connectTo(ctx context.Context, e *broker.Endpoint, address string, hello *packets.Connect) (*conn, error) {
	tcp, err := e.Dial(ctx, "tcp", address)
	if errors.Is(err, api.ErrInvalid) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w: connect to the MQTT broker: %w", api.ErrUnavailable, err)
	}
	stream := tcp
	if e.TLS != nil {
		cfg := e.TLS.Clone()
		if cfg.ServerName == "" {
			cfg.ServerName, _, _ = net.SplitHostPort(address)
		}
		stream = tls.Client(tcp, cfg)
	}
	c := newConn(tcp, stream)
	stop := context.AfterFunc(ctx, c.close)
	err = c.handshake(hello)
	if !stop() {
		err = fmt.Errorf("%w: the MQTT broker at %s does not reply: check its port, and that both sides use TLS or neither",
			api.ErrUnavailable, address)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *conn) handshake(hello *packets.Connect) error {
	if err := c.send(hello); err != nil {
		return handshakeError(err)
	}
	const connack, tlsAlert, mqtt3Length = packets.CONNACK << 4, 0x15, 2
	switch start, err := c.in.Peek(2); {
	case err != nil:
		return handshakeError(err)
	case start[0] == tlsAlert:
		return fmt.Errorf("%w: the MQTT broker requires TLS: enable it in the broker's settings", api.ErrInvalid)
	case start[0] != connack:
		return fmt.Errorf("%w: the server does not speak MQTT: check the broker's port", api.ErrInvalid)
	case start[1] == mqtt3Length:
		return fmt.Errorf("%w: the broker speaks only MQTT 3, and sources need MQTT 5: upgrade it", api.ErrInvalid)
	}
	p, err := c.read(nil)
	if err != nil {
		return handshakeError(err)
	}
	ack := p.control.(*packets.Connack)
	switch code := ack.ReasonCode; {
	case code == packets.ConnackBadUsernameOrPassword || code == packets.ConnackNotAuthorized:
		return rejection("the user or password", code, ack.Reason(), ack.Properties)
	case code != packets.ConnackSuccess:
		return rejection("the connection", code, ack.Reason(), ack.Properties)
	}
	c.resumed = ack.SessionPresent
	c.expiry = sessionExpiry
	if seconds := ack.Properties.SessionExpiryInterval; seconds != nil {
		c.expiry = time.Duration(*seconds) * time.Second
	}
	if seconds := ack.Properties.ServerKeepAlive; seconds != nil && *seconds > 0 {
		c.pingInterval = min(c.pingInterval, time.Duration(*seconds)*time.Second/2)
	}
	return nil
}

func handshakeError(err error) error {
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.As(err, new(tls.RecordHeaderError)):
		return fmt.Errorf("%w: the MQTT broker does not use TLS on this port", api.ErrInvalid)
	case errors.As(err, new(*tls.CertificateVerificationError)), op != nil && op.Op == "remote error": // a TLS alert
		return fmt.Errorf("%w: TLS with the MQTT broker: %w", api.ErrInvalid, err)
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		err = errHangUp
	}
	return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
}

// temporaryCodes are the reason codes that do not blame the settings.
var temporaryCodes = []byte{
	packets.ConnackUnspecifiedError, packets.ConnackServerUnavailable, packets.ConnackServerBusy,
	packets.ConnackQuotaExceeded, packets.ConnackUseAnotherServer, packets.ConnackConnectionRateExceeded,
}

func rejection(what string, code byte, text string, p *packets.Properties) error {
	kind := api.ErrInvalid
	if slices.Contains(temporaryCodes, code) {
		kind = api.ErrUnavailable
	}
	return fmt.Errorf("%w: the MQTT broker rejects %s: %s", kind, what, reason(code, text, p))
}

// reason describes a reason code. text is the library's: a name, a dash and an explanation.
func reason(code byte, text string, p *packets.Properties) string {
	s := fmt.Sprintf("code %#x", code)
	if name, _, ok := strings.Cut(text, " - "); ok {
		s = strings.ToLower(name) + " (" + s + ")"
	}
	if p.ReasonString != "" {
		s += fmt.Sprintf(": %.200q", p.ReasonString)
	}
	return s
}
