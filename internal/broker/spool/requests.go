package spool

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
)

const (
	// attemptTimeout limits the wait for a reply. Each retry waits this much longer, up to maxAttemptTimeout in a Log.
	attemptTimeout    = 2 * time.Second
	maxAttemptTimeout = 10 * time.Second
	retryInterval     = 100 * time.Millisecond
)

// Error codes of JetStream that its client does not name.
const (
	codeNoPeers      jetstream.ErrorCode = 10005
	codeNotAvailable jetstream.ErrorCode = 10008
	codeNoStorage    jetstream.ErrorCode = 10047
)

var (
	errReplaced = errors.New("another scheduler has taken over the source's messages, or they were deleted")
	errClosed   = errors.New("it is closed")
	// errInFlight: an earlier write to the subject waits for its quorum.
	errInFlight = errors.New("a write is not decided yet")
)

// codeOf returns the code of a reply of JetStream, or 0.
func codeOf(err error) jetstream.ErrorCode {
	if e, ok := errors.AsType[*jetstream.APIError](err); ok {
		return e.ErrorCode
	}
	return 0
}

// transient reports whether a request should be retried. A write may have succeeded in spite of such an error.
func transient(err error) bool {
	if code := codeOf(err); code != 0 {
		return code == codeNotAvailable || code == jetstream.JSErrCodeStreamWrongLastSequenceConstant
	}
	return err != nil && !fatal(err) && !errors.Is(err, api.ErrNoSpace)
}

// fatal reports whether a Log cannot continue after an error.
func fatal(err error) bool {
	for _, e := range [...]error{errReplaced, errVersion, errCorrupt, nats.ErrConnectionClosed, nats.ErrMaxPayload} {
		if errors.Is(err, e) {
			return true
		}
	}
	return errors.Is(err, jetstream.ErrStreamNotFound)
}

// last returns the last message of a subject. Without one, its sequence is 0.
func last(ctx context.Context, stream jetstream.Stream, subject string) (*jetstream.RawStreamMsg, error) {
	m, err := stream.GetLastMsgForSubject(ctx, subject)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return &jetstream.RawStreamMsg{}, nil
	}
	return m, err
}
