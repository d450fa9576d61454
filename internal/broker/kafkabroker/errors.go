package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
)

var (
	// errClosed: Close was called.
	errClosed = unavailable("the consumer is closed")
	// errReplaced: another consumer has joined with the zone's instance ID, or this scheduler has lost its lead.
	errReplaced = unavailable("another scheduler of this zone has taken over the consumer")
	// errJoining: the consumer has no assignment.
	errJoining = unavailable("waiting for Kafka to rebalance the consumer group")
	// errMoved: a partition was lost while its commit waited.
	errMoved = unavailable("the partitions were reassigned during a commit")
)

// explained is an error for the tenant: an api.ErrInvalid or an api.ErrUnavailable.
type explained struct{ error }

func (e explained) Unwrap() error { return e.error }

func invalid(format string, args ...any) error {
	return explained{api.CodeInvalid.Err(fmt.Sprintf(format, args...))}
}

func unavailable(format string, args ...any) error {
	return explained{api.CodeUnavailable.Err(fmt.Sprintf(format, args...))}
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// except returns err, or nil if it is one of the expected errors.
func except(err error, expected ...error) error {
	if isAny(err, expected...) {
		return nil
	}
	return err
}

func isTimeout(err error) bool {
	return isAny(err, context.DeadlineExceeded, context.Canceled, os.ErrDeadlineExceeded)
}

func isUnknownTopic(err error) bool {
	return isAny(err, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID)
}

// explain turns an error of Kafka or of the client into one for the tenant. The broker's own text about a failed login
// is left out, since it can have the user's name.
func explain(s *broker.Subscription, err error) error {
	switch {
	case err == nil, errors.As(err, new(explained)):
		return err
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return invalid("Kafka rejected the login: %s", checkLogin)
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return invalid("Kafka does not offer this SASL mechanism: set the broker's mechanism to one that it does")
	case errors.Is(err, kerr.IllegalSaslState):
		return invalid("this Kafka listener does not use SASL: remove the user and password, or use another port")
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return invalid("access to consumer group %q is denied: grant the Kafka user Read on it, or on a prefix", s.Group)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return invalid("access to a topic is denied: grant the Kafka user Read on %q", s.Topics)
	case errors.Is(err, kerr.InvalidSessionTimeout):
		return invalid("Kafka rejects a session timeout of %v: change its group.min.session.timeout.ms or "+
			"group.max.session.timeout.ms", sessionTimeout)
	case errors.Is(err, kerr.FencedInstanceID):
		return errReplaced
	case errors.Is(err, kgo.ErrMaxDecompress):
		return invalid("a record batch exceeds %d MiB after decompression: delete its records in Kafka, then pause and "+
			"resume the source (%v)", maxBatchBytes>>20, err)
	case isTimeout(err):
		return unavailable("Kafka does not reply")
	}
	return unavailable("Kafka: %v", err)
}

const checkLogin = "check the user, the password and the SASL mechanism"
