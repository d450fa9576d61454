package gateway

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// deploy stores a function in the catalog. Coordinators of c1c5be32 and earlier do not read Kept, so during an upgrade
// the function would be rejected. It runs the same without these settings, so it is deployed without them then.
func (s *Functions) deploy(ctx context.Context, f *api.Function, id string) (version uint64, err error) {
	version, err = s.catalog.Deploy(ctx, *f, id)
	if len(f.Kept) == 0 || api.CodeOf(err) != api.CodeInvalid {
		return version, err
	}
	plain := *f
	plain.Kept = nil
	version, again := s.catalog.Deploy(ctx, plain, id)
	if again != nil { // this was not the reason
		return 0, err
	}
	s.log.Warn("a function is deployed without the settings of the AWS Lambda API that have no effect here",
		"function", f.ID(), "reason", err)
	f.Kept = nil
	return version, nil
}

// olderLeader turns "unknown query" into "not found": leaders of c1c5be32 and earlier have no timeline and no hour.
// Their gateways respond the same, since they do not have the routes.
func olderLeader(err error) error {
	if errors.Is(err, api.ErrInvalid) && strings.Contains(err.Error(), "unknown query") {
		return fmt.Errorf("%w: the zone's leader runs an older release, which does not know this", api.ErrNotFound)
	}
	return err
}
