package client

import (
	"errors"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// rejectsNamed reports whether a gateway of 1a12ec2b or earlier has rejected a deployment because it does not know
// api.Extras.Named. The function runs the same without it.
func rejectsNamed(err error) bool {
	return errors.Is(err, api.ErrInvalid) && strings.Contains(err.Error(), `unknown field "named"`)
}
