package natsbus_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
)

func TestTimeoutsHideInternalText(t *testing.T) {
	b := connect(t, natstest.Start(t), nil)
	ctx, cancel := context.WithDeadline(t.Context(), time.Time{})
	defer cancel()
	_, err := b.Request(ctx, "rb.subject", nil)
	if err == nil || err.Error() != "no reply in time" || !strings.Contains(api.Detail(err), "rb.subject") {
		t.Errorf("error %v, want the subject only in its detail", err)
	}
}
