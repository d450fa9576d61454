package jsstore_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
)

func TestTimeoutsHideInternalText(t *testing.T) {
	t.Parallel()
	s := open(t, dial(t, natstest.Start(t).ClientURL()), nil)
	ctx, cancel := context.WithDeadline(t.Context(), time.Time{})
	defer cancel()
	const key, want = "t/default/d/k", "deadline exceeded: the object store did not respond in time; try again later"
	_, put := s.Put(ctx, key, strings.NewReader("x"))
	_, _, get := s.Get(ctx, key)
	_, list := objectstore.List(ctx, s, key, 1)
	for verb, err := range map[string]error{"put": put, "get": get, "list": list, "delete": s.Delete(ctx, key)} {
		if api.CodeOf(err) != api.CodeDeadline || err.Error() != want {
			t.Errorf("%s: %v, want %q", verb, err, want)
		} else if detail := api.Detail(err); !strings.HasPrefix(detail, "jsstore "+verb+" "+key) {
			t.Errorf("%s: detail %q", verb, detail)
		}
	}
}
