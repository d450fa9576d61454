package manage

import (
	"context"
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

// raised returns a warning if nodes isolate a function that asks for no isolation. That is no error, since a function
// names its least isolation.
func (z zones) raised(ctx context.Context, f *api.Function) (warnings []string) {
	if f.Isolation != api.IsolationProcess {
		return nil
	}
	nodes, _ := z.largestNodes(ctx, f.Tenant, f.Sites) // without replies there is only no warning
	required := f.Requires()
	for _, n := range nodes {
		if floor := n.Restrictions.Floor(); floor != api.IsolationProcess && n.Suits(f, &required) {
			return []string{fmt.Sprintf("nodes in zone %s do not allow the isolation process: there, %s runs with at "+
				"least %s, and cannot read the node's files", n.Zone, f.Name, floor)}
		}
	}
	return nil
}
