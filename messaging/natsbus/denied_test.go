package natsbus

import (
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"
)

func TestReplyAfterAReconnectLacksNoPermission(t *testing.T) {
	var b Bus
	reject := func(subject string, hasReconnected bool) {
		err := fmt.Errorf("%w: Permissions Violation for Publish to %q", nats.ErrPermissionViolation, subject)
		b.denials.note(err, hasReconnected)
	}
	reject("_INBOX.zone.a.early", false)
	reject("_INBOX.zone.a.late", true)
	reject("rb.g.status", true)
	if want := []string{`Publish to "_INBOX.zone.a.early"`, `Publish to "rb.g.status"`}; !slices.Equal(b.Denied(), want) {
		t.Errorf("denied: %q", b.Denied())
	}
}
