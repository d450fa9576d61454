package gateway

import (
	"fmt"

	"github.com/rubato-faas/rubato/api"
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
