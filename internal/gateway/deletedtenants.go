package gateway

import (
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/meter"
)

// checkFileToken rejects a token of the tokens file if its tenant's name was deleted and created again: the file cannot
// tell the two tenants apart. Operators are exempt, since they are not the tenant's users.
func (a *Auth) checkFileToken(id Identity) (Identity, error) {
	account := a.catalog.store.Account(id.Tenant)
	if id.Operator || account == nil || account.DeletedMs == 0 || account.Gone() { // admission rejects the last case
		return id, nil
	}
	return Identity{}, ownToken{fmt.Errorf(`%w: an earlier tenant %s was deleted, so the tokens file no longer counts `+
		`for this name: use a token from "rubato token create"`, ErrUnauthorized, id.Tenant)}
}

// checkOwnMonth keeps a tenant from reading the usage of an earlier one with its name.
func checkOwnMonth(access AccessStore, c Caller, month meter.Month) error {
	a := access.Account(c.Tenant)
	if c.Operator || a == nil || a.DeletedMs == 0 || a.Gone() || month > meter.MonthOf(time.UnixMilli(a.DeletedMs)) {
		return nil
	}
	return fmt.Errorf("%w: the usage of %s includes that of an earlier tenant %s, so only operators see it",
		ErrForbidden, month, c.Tenant)
}

// untilDeleted returns a check that fails once a tenant is deleted, also after its name was created again. So a slow
// upload leaves nothing behind.
func untilDeleted(access AccessStore, tenant string) func() error {
	deletedMs := int64(0)
	if a := access.Account(tenant); a != nil {
		deletedMs = a.DeletedMs
	}
	return func() error {
		if a := access.Account(tenant); a.Gone() || a != nil && a.DeletedMs != deletedMs {
			return fmt.Errorf("%w: tenant %s was deleted", api.ErrDenied, tenant)
		}
		return nil
	}
}
