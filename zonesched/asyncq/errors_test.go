package asyncq

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func TestTimeoutsHideInternalText(t *testing.T) {
	t.Parallel()
	b := newBed(t, nil)
	ctx, cancel := context.WithDeadline(t.Context(), time.Time{})
	defer cancel()
	_, _, lookup := b.q.Result(ctx, "t", "a")
	for _, err := range []error{b.q.Accept(ctx, call("a")), lookup} {
		if api.CodeOf(err) != api.CodeUnavailable || strings.Contains(err.Error(), "context") ||
			!strings.Contains(api.Detail(err), "context deadline exceeded") {
			t.Errorf("error %v, want the cause only in its detail", err)
		}
	}
}
