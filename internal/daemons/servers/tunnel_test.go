package servers

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
)

func TestRejectedLinkBacksOff(t *testing.T) {
	var link tunnel
	attempts := 0
	for day := time.Duration(0); day < 24*time.Hour; attempts++ {
		day += link.pauseAfter(errRejected)
	}
	if attempts > 300 {
		t.Errorf("%d attempts in a day", attempts)
	}
	if link.pauseAfter(nil) != 0 || link.pauseAfter(os.ErrDeadlineExceeded) != 0 {
		t.Error("a short outage is not retried at once")
	}
}

func TestDialVerifiesTheHub(t *testing.T) {
	t.Parallel()
	h := newSplitHub(t)
	other, err := ops.TLSFiles{CA: natstest.NewCA(t).File}.Client()
	must(t, err)
	for _, hub := range []Hub{{}, {TLSFirst: true}} {
		conn, err := hub.dial(t.Context(), h.addresses["a"], h.link.tls, time.Minute)
		must(t, err)
		if verifyingWithoutClock(h.link.tls, "other.invalid:443").VerifyConnection(conn.ConnectionState()) == nil {
			t.Error("a certificate for another name is accepted")
		}
		if _, err := hub.dial(t.Context(), h.addresses["a"], other, time.Minute); !errors.Is(err, errRejected) {
			t.Errorf("with another CA: %v", err)
		}
	}
}
