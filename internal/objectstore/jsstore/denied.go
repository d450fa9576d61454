package jsstore

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// deniedSubject checks whether the NATS user may read from the leader. The nats.conf of release 9486494 does not allow
// it. If the request is rejected or times out, it returns the request's subject, otherwise "". A new stream has no
// leader yet, and requests are lost until then. So it retries.
func deniedSubject(ctx context.Context, js jetstream.JetStream, name string, limit time.Duration) (string, error) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	nc, subject := js.Conn(), apiPrefix(js)+"STREAM.MSG.GET."+name
	sub, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil {
		return "", err
	}
	defer func() { _ = sub.Unsubscribe() }()
	for {
		if err := nc.PublishRequest(subject, sub.Subject, []byte(`{"seq":1}`)); err != nil {
			return "", err
		}
		if err := nc.FlushWithContext(limited); err != nil { // a permission error arrives before the reply to the flush
			return "", err
		}
		err = nc.LastError()
		if errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), `"`+subject+`"`) {
			return subject, nil
		}
		attempt, stop := context.WithTimeout(limited, limit/8)
		_, err = sub.NextMsgWithContext(attempt)
		stop()
		switch {
		case !errors.Is(err, context.DeadlineExceeded):
			return "", err
		case ctx.Err() != nil:
			return "", ctx.Err()
		case limited.Err() != nil:
			return subject, nil
		}
	}
}
