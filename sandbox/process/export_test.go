package process

import (
	"errors"
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// Lacks returns why this machine does not have a capability, or nil if it has.
func Lacks(capability string) error {
	i := findIsolation()
	if slices.Contains(i.capabilities(), capability) {
		return nil
	}
	return fmt.Errorf("no %s: %w", capability, errors.Join(i.why, i.noExit, i.noImage))
}

// AwaitPrestart waits until the interpreter that is being started waits for a function.
func (r *Runtime) AwaitPrestart() { r.pool.Wait() }

// LandlockOnly makes the machine look like a container without privileges.
func (r *Runtime) LandlockOnly() error {
	i := findIsolation()
	r.isolation = &isolation{level: api.IsolationLandlock, shared: i.shared, filter: i.filter}
	return i.try(0, nil)
}
