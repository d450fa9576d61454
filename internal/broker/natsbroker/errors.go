package natsbroker

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
)

var (
	// errDeleted: the server no longer has the durable consumer.
	errDeleted = unavailable("the NATS consumer or its stream was deleted, or another scheduler has taken over")
	// errNoResponder: no server takes the durable consumer's pull requests or acknowledgements.
	errNoResponder = unavailable("the NATS consumer does not reply: it was deleted or replaced, or has no leader")
	// errLostMessage and errLostAck: the server and the consumer disagree about what was sent.
	errLostMessage = unavailable("a message or a pull request was lost between the NATS server and the scheduler")
	errLostAck     = unavailable("an acknowledgement was lost on its way to the NATS server")
)

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", api.ErrInvalid, fmt.Sprintf(format, args...))
}

func unavailable(format string, args ...any) error {
	return fmt.Errorf("%w: %s", api.ErrUnavailable, fmt.Sprintf(format, args...))
}

func explained(err error) bool {
	return err == nil || errors.Is(err, api.ErrInvalid) || errors.Is(err, api.ErrUnavailable)
}

// errClosed describes a closed connection. cause may be nil.
func errClosed(cause error) error {
	if cause == nil {
		return unavailable("the connection to the NATS server is closed")
	}
	return unavailable("the connection to the NATS server is closed: %v", cause)
}

func explainConnect(err error) error {
	switch {
	case explained(err):
		return err
	case errors.Is(err, nats.ErrAuthorization), errors.Is(err, nats.ErrAuthExpired),
		errors.Is(err, nats.ErrAuthRevoked), errors.Is(err, nats.ErrAccountAuthExpired):
		return invalid("the NATS server rejects the password, token or credentials file (%v)", err)
	case errors.Is(err, nats.ErrSecureConnWanted):
		return invalid("the broker's settings require TLS, but the NATS server does not offer it")
	case isTLSRejection(err):
		return invalid("check the broker's TLS settings: %v", err)
	}
	return unavailable("connect to the NATS server: %v", err)
}

// explain makes the error of a request an api.ErrInvalid or an api.ErrUnavailable.
func explain(err error) error {
	rejection, rejected := errors.AsType[*jetstream.APIError](err)
	switch {
	case explained(err):
		return err
	case errors.Is(err, nats.ErrPermissionViolation):
		return invalid("the NATS user lacks a permission: %s",
			strings.TrimPrefix(err.Error(), nats.ErrPermissionViolation.Error()+": "))
	case errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount):
		return invalid("JetStream is off for the NATS user's account: enable it in the server's configuration")
	case errors.Is(err, nats.ErrNoResponders), errors.Is(err, jetstream.ErrJetStreamNotEnabled):
		return invalid("JetStream is off: start the NATS server with --jetstream, and enable it for the user's account")
	case errors.Is(err, jetstream.ErrMaximumConsumersLimit):
		return invalid("the stream or its account has too many consumers: a source needs two while it connects")
	case isDeleted(err):
		return errDeleted
	case rejected && rejection.Code == http.StatusBadRequest:
		return invalid("the NATS server rejects the consumer: %s", rejection.Description)
	case errors.Is(err, context.DeadlineExceeded):
		return unavailable("JetStream has not replied in time")
	}
	return unavailable("%v", err)
}

func isDeleted(err error) bool {
	return errors.Is(err, jetstream.ErrConsumerNotFound) || errors.Is(err, jetstream.ErrStreamNotFound)
}

// isTLSRejection reports whether either side has rejected the other's certificate or parameters.
func isTLSRejection(err error) bool {
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	op, ok := errors.AsType[*net.OpError](err)
	return unverified || ok && op.Op == "remote error"
}
