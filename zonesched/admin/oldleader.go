package admin

import (
	"errors"
	"fmt"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// isUnknownQuery reports whether err is the reply of a leader whose release does not know a query.
func isUnknownQuery(err error) bool {
	return errors.Is(err, api.ErrInvalid) && strings.Contains(err.Error(), "unknown query")
}

// ErrOldLeader is wrapped by the error of a query that a leader does not know.
var ErrOldLeader = errors.New("runs an older release: upgrade the zone's schedulers")

func leaderError(zone string, err error) error {
	if isUnknownQuery(err) {
		return fmt.Errorf("%w: the leader of zone %s %w", api.ErrInvalid, zone, ErrOldLeader)
	}
	return err
}
