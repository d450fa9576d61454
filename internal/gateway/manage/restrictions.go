package manage

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// restrictedError is about a function that the restrictions of all suitable nodes forbid.
type restrictedError struct{ error }

func (e restrictedError) Unwrap() error { return e.error }

func isNotAllowed(err error) bool { return errors.As(err, new(restrictedError)) }

// notAllowed returns the error of a deployment. reasons has that of each node.
func notAllowed(f *api.Function, where string, reasons []string) error {
	slices.Sort(reasons)
	return restrictedError{fmt.Errorf("%w: no node of %s allows function %s, so it was not deployed: %s",
		api.ErrInvalid, where, f.Name, strings.Join(slices.Compact(reasons), "; "))}
}
