package client

import (
	"errors"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// rejectsField reports whether a gateway has rejected a deployment because it does not know a field. Those of 1a12ec2b
// and earlier know neither api.Extras.Named nor S3.
func rejectsField(err error, name string) bool {
	return errors.Is(err, api.ErrInvalid) && strings.Contains(err.Error(), `unknown field "`+name+`"`)
}
