package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/messaging"
)

// crowdedCoordinator has tenants that fit into a message only in parts. If it is old, it knows no parts.
type crowdedCoordinator struct {
	messaging.Bus
	isOld bool
}

func (c *crowdedCoordinator) Request(_ context.Context, _ string, data []byte) ([]byte, error) {
	var q wire.Query
	if err := wire.Decode(data, &q); err != nil {
		return nil, err
	}
	var s status
	if q.Kind == "tenants" && (q.Arg == "" || c.isOld) {
		return wire.Encode(wire.NewQueryReply(&q, nil, api.ErrTooLarge))
	} else if q.Kind == "tenants" {
		s.Tenants = map[string]catalog.Usage{fmt.Sprint("of-", q.Arg): {Functions: 1}}
	}
	text, err := json.Marshal(s)
	return wire.Encode(wire.NewQueryReply(&q, text, err))
}

func TestManyTenantsComeInParts(t *testing.T) {
	for isOld, want := range map[bool]int{false: tenantParts, true: 0} {
		log := slog.New(slog.DiscardHandler)
		c := New("z", Deps{
			Conn: messaging.NewConn(t.Context(), &crowdedCoordinator{isOld: isOld}, log), Log: log,
			Linked: func(context.Context) error { return nil }, Functions: func(string) []api.Function { return nil },
		})
		sum := tenantSum{}
		if _, missing := c.deployed(t.Context(), sum); len(sum) != want || (len(missing) > 0) != isOld {
			t.Errorf("old leader: %v: %d tenants, missing %q", isOld, len(sum), missing)
		}
	}
}
