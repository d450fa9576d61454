package api

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
)

// The kinds of resources that decide who may use the cluster. They are never deleted: a revocation is a value, so that
// it wins over an older copy.
const (
	// KindAccount has its tenant's name.
	KindAccount ResourceKind = "tenant"
	// KindToken is named by TokenID.
	KindToken ResourceKind = "token"
	// KindIssuer has no tenant.
	KindIssuer ResourceKind = "issuer"
)

// IsAccess reports whether the kind is KindAccount, KindToken or KindIssuer, or IsFleet.
func (k ResourceKind) IsAccess() bool {
	return k == KindAccount || k == KindToken || k == KindIssuer || k.IsFleet()
}

// TenantState is where a tenant is in its life.
type TenantState string

// The states of a tenant.
const (
	TenantActive TenantState = "active"
	// TenantSuspended has no access and runs nothing. Its data stays.
	TenantSuspended TenantState = "suspended"
	// TenantDeleting is like TenantSuspended, while its data is being removed.
	TenantDeleting TenantState = "deleting"
	// TenantDeleted has no data and no access. Its name can be created again.
	TenantDeleted TenantState = "deleted"
)

// Account is what the operator has decided about a tenant. A tenant without one is active, and has no limits.
type Account struct {
	State TenantState `msgpack:"s" json:"state"`
	// SinceMs is the Unix time of the last change of State.
	SinceMs int64        `msgpack:"t,omitempty" json:"since_ms,omitempty"`
	Limits  TenantLimits `msgpack:"l,omitempty" json:"limits"`
	// DeletedMs is the Unix time at which its latest deletion began, or 0. It identifies that deletion, and stays when
	// the name is created again. Purging are the zones that have not confirmed it yet, sorted. The catalog sets both.
	DeletedMs int64    `msgpack:"d,omitempty" json:"deleted_ms,omitempty"`
	Purging   []string `msgpack:"p,omitempty" json:"purging,omitempty"`
}

// Gone reports whether the tenant is deleted, or being deleted.
func (a *Account) Gone() bool {
	return a != nil && (a.State == TenantDeleting || a.State == TenantDeleted)
}

// Blocked reports whether the tenant may neither send requests nor run calls.
func (a *Account) Blocked() bool { return a != nil && a.State != TenantActive }

// TenantLimits are the limits of one tenant. A zero value is no limit.
type TenantLimits struct {
	// MaxRunning limits the calls that run at once in each zone.
	MaxRunning int `msgpack:"r,omitempty" json:"max_running,omitempty"`
	// CallsPerSecond limits the calls that each gateway accepts.
	CallsPerSecond int `msgpack:"c,omitempty" json:"calls_per_second,omitempty"`
	// MemoryMB limits the memory setting of each function.
	MemoryMB int `msgpack:"m,omitempty" json:"memory_mb,omitempty"`
	// Functions limits the functions in the cluster.
	Functions int `msgpack:"f,omitempty" json:"functions,omitempty"`
	// StoredBytes limits objects, code and dead letters, at the hub and at each site.
	StoredBytes int64 `msgpack:"b,omitempty" json:"stored_bytes,omitempty"`
	// Zones are the zones where its calls may run, sorted.
	Zones []string `msgpack:"z,omitempty" json:"zones,omitempty"`
}

// AllowsZone reports whether the tenant's calls may run in a zone.
func (l *TenantLimits) AllowsZone(zone string) bool {
	return len(l.Zones) == 0 || slices.Contains(l.Zones, zone)
}

func (a *Account) validate(v *Validator) {
	states := []TenantState{TenantActive, TenantSuspended, TenantDeleting, TenantDeleted}
	v.Require(slices.Contains(states, a.State), "state %q: want one of %v", clip(string(a.State)), states)
	l := &a.Limits
	v.Require(l.MaxRunning >= 0 && l.CallsPerSecond >= 0 && l.MemoryMB >= 0 && l.Functions >= 0 && l.StoredBytes >= 0,
		"a limit is negative: want 0 for no limit")
	v.Require(len(l.Zones) <= MaxZones, "%d zones: want at most %d", len(l.Zones), MaxZones)
	for _, z := range l.Zones[:min(len(l.Zones), MaxZones)] {
		v.Add(CheckName("zone", z))
	}
}

// Role is what a credential may do. Each role up to RoleOperator includes those before it.
type Role string

// The roles.
const (
	// RoleCall calls functions and models.
	RoleCall Role = "call"
	// RoleRead also reads the tenant's settings, logs and objects, but no values of variables.
	RoleRead Role = "read"
	// RoleDeploy also changes them.
	RoleDeploy Role = "deploy"
	// RoleOperator also runs the cluster and its tenants.
	RoleOperator Role = "operator"
	// RoleMonitor only reads the cluster's state and metrics. It needs version 11 of the log.
	RoleMonitor Role = "monitor"
)

// Validate rejects an unknown role.
func (r Role) Validate() error {
	if r != RoleCall && r != RoleRead && r != RoleDeploy && r != RoleOperator && r != RoleMonitor {
		return fmt.Errorf("%w: role %q: want call, read, deploy, operator or monitor", ErrInvalid, clip(string(r)))
	}
	return nil
}

// Token is a bearer token, without its text. Times are Unix times.
type Token struct {
	// Label says who uses it. It need not be unique, so that a successor can exist before the token is revoked.
	Label string `msgpack:"l" json:"label"`
	Role  Role   `msgpack:"r" json:"role"`
	// Hash is the SHA-256 of the token's text.
	Hash      []byte `msgpack:"h" json:"hash"`
	CreatedMs int64  `msgpack:"c,omitempty" json:"created_ms,omitempty"`
	// ExpiresMs is 0 if it never expires.
	ExpiresMs int64 `msgpack:"e,omitempty" json:"expires_ms,omitempty"`
	// RevokedMs is 0 until it is revoked, which is final.
	RevokedMs int64 `msgpack:"x,omitempty" json:"revoked_ms,omitempty"`
	// AWS is the secret for SigV4, encrypted with the hub key. It can be nil.
	AWS *Secret `msgpack:"a,omitempty" json:"aws,omitempty"`
}

// TokenID returns the name of a token's resource, given its Hash.
func TokenID(hash []byte) string { return hex.EncodeToString(hash[:min(len(hash), 8)]) }

func (t *Token) validate(v *Validator, name string) {
	v.Add(CheckResourceName(KindToken, t.Label), t.Role.Validate())
	v.Require(len(t.Hash) == sha256.Size && name == TokenID(t.Hash), "token %q: its name is not its hash's", clip(name))
	if t.AWS != nil {
		t.AWS.validate(v)
	}
}
