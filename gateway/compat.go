package gateway

import (
	"context"

	"github.com/rubato-faas/rubato/api"
)

// deploy stores a function in the catalog. Coordinators of 1a12ec2b do not read Named, and those of c1c5be32 and
// earlier do not read Kept either, so during an upgrade the function would be rejected. It runs the same without these
// settings, so it is deployed without them then.
func (s *Functions) deploy(ctx context.Context, f *api.Function, id string) (version uint64, err error) {
	version, err = s.deployer.Deploy(ctx, *f, id)
	plain := *f
	for again := err; api.CodeOf(again) == api.CodeInvalid && len(plain.Named)+len(plain.Kept) > 0; {
		without := "the settings of the AWS Lambda API that have no effect here"
		if len(plain.Named) > 0 {
			plain.Named, without = nil, "the list of the settings that its owner has named"
		} else {
			plain.Kept = nil
		}
		if version, again = s.deployer.Deploy(ctx, plain, id); again == nil {
			s.log.Warn("a function is deployed without "+without, "function", f.ID(), "reason", err)
			*f = plain
			return version, nil
		}
	}
	return version, err
}
