package gateway

import (
	"context"

	"github.com/rubato-faas/rubato/api"
)

// deploy stores a function in the catalog. Coordinators of c1c5be32 and earlier do not read Kept, so during an upgrade
// the function would be rejected. It runs the same without these settings, so it is deployed without them then.
func (s *Functions) deploy(ctx context.Context, f *api.Function, id string) (version uint64, err error) {
	version, err = s.deployer.Deploy(ctx, *f, id)
	if len(f.Kept) == 0 || api.CodeOf(err) != api.CodeInvalid {
		return version, err
	}
	plain := *f
	plain.Kept = nil
	version, again := s.deployer.Deploy(ctx, plain, id)
	if again != nil { // this was not the reason
		return 0, err
	}
	s.log.Warn("a function is deployed without the settings of the AWS Lambda API that have no effect here",
		"function", f.ID(), "reason", err)
	f.Kept = nil
	return version, nil
}
