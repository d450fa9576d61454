//go:build largecatalog

package largecatalog

import (
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"fmt"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/gateway"
)

//go:embed testdata/function.bash
var script string

const (
	zoneName  = "core"
	perTenant = 10
	// changing is the index of each tenant's function that tests deploy, and whose secret they set. The steady callers
	// leave it out, so that each of their calls has only one right result.
	changing = perTenant - 1
	// spareTokens is how many further tokens the first tenant has, for tests to revoke.
	spareTokens = 2
)

// provider is what a cluster's catalog should have. Tests update it with their changes.
type provider struct {
	size               int
	secretsKey, hubKey keyring.Ring
	operator           string
	tokens, spare      []string // tokens has one for each tenant
	revoked            []string
	// versions and passwords are those of the function changing, by tenant, if a test has changed them.
	versions  map[int]uint64
	passwords map[int]string
}

func newProvider(size int) *provider {
	p := &provider{
		size: size, secretsKey: keyring.Generate(), hubKey: keyring.Generate(), operator: gateway.NewToken(),
		versions: map[int]uint64{}, passwords: map[int]string{},
	}
	for range p.tenants() {
		p.tokens = append(p.tokens, gateway.NewToken())
	}
	for range spareTokens {
		p.spare = append(p.spare, gateway.NewToken())
	}
	return p
}

func (p *provider) tenants() int   { return p.size / perTenant }
func (p *provider) schedules() int { return (p.tenants() + 1) / 2 }

// function is one of a provider's functions. Its numbers decide its settings.
type function struct{ tenant, index int }

func tenantName(tenant int) string { return fmt.Sprint("customer-", tenant) }

func (f function) name() string   { return fmt.Sprint("function-", f.index) }
func (f function) String() string { return tenantName(f.tenant) + "/" + f.name() }

func (f function) hasHistory() bool  { return f.index%5 == 0 }
func (f function) isCaller() bool    { return f.tenant%2 == 0 && f.index == 1 }
func (f function) callee() function  { return function{f.tenant, 2} }
func (f function) hasSchedule() bool { return f.tenant%2 == 0 && f.index == 6 }

// secret returns the name of the secret that the function uses, or "".
func (f function) secret() string {
	switch f.index {
	case 3, 4:
		return "api-key"
	case changing:
		return "password"
	}
	return ""
}

// code differs between tenants, and with -distinct-code between functions.
func (f function) code() []byte {
	if *distinctCode {
		return fmt.Appendf(nil, "%s# %v\n", script, f)
	}
	return fmt.Appendf(nil, "%s# %s\n", script, tenantName(f.tenant))
}

func (f function) label(version uint64) string { return fmt.Sprintf("%v@%d", f, version) }

// spec returns the settings of a version.
func (f function) spec(version uint64) *api.Function {
	code := f.code()
	digest := sha256.Sum256(code)
	spec := &api.Function{
		Tenant: tenantName(f.tenant), Name: f.name(), Runtime: api.RuntimeProcess, MemoryMB: 32,
		Artifact: hex.EncodeToString(digest[:]), ArtifactBytes: int64(len(code)), Timeout: 30 * time.Second,
		Env: map[string]string{"LABEL": f.label(version)}, HoldMemory: true, Isolated: true,
	}
	if f.secret() != "" {
		spec.Secrets = map[string]string{"SECRET": f.secret()}
	}
	if f.isCaller() {
		spec.Calls = []string{f.callee().name()}
		spec.Env["CALLEE"] = f.callee().name()
	}
	return spec
}

// version returns the number of a function's current version.
func (p *provider) version(f function) uint64 {
	switch {
	case f.hasHistory():
		return *lastVersion
	case f.index == changing:
		return max(p.versions[f.tenant], 1)
	}
	return 1
}

// secretValue returns the value of the secret that a function uses, or "".
func (p *provider) secretValue(f function) string {
	switch {
	case f.secret() == "":
		return ""
	case f.index == changing && p.passwords[f.tenant] != "":
		return p.passwords[f.tenant]
	}
	return fmt.Sprintf("%s-of-%d", f.secret(), f.tenant)
}

// result returns what a call must return.
func (p *provider) result(f function) string {
	result := fmt.Sprintf("%s(%s)", f.label(p.version(f)), p.secretValue(f))
	if f.isCaller() {
		result += p.result(f.callee())
	}
	return result
}

func tokenID(token string) string {
	hash := sha256.Sum256([]byte(token))
	return api.TokenID(hash[:])
}

// builder applies commands to a catalog. That takes seconds, where deploying as many functions would take an hour.
type builder struct {
	*catalog.Catalog
	t *testing.T
}

func (b builder) apply(cmd catalog.Command) {
	index, _ := b.Chain()
	result := b.Apply(index+1, cmd)
	if result.Err() != nil {
		b.t.Fatalf("%v: %v", cmd, result.Err())
	}
}

// addTo adds all tenants to a catalog.
func (p *provider) addTo(b builder) {
	for tenant := range p.tenants() {
		name := tenantName(tenant)
		account := &api.Account{State: api.TenantActive, Limits: api.TenantLimits{Functions: 1000}}
		b.apply(catalog.Command{Kind: catalog.SetAccess, Resource: &api.Resource{
			Kind: api.KindAccount, Tenant: name, Name: name, Account: account,
		}})
		b.apply(catalog.Command{Kind: catalog.PutTenant, Tenant: name})
		b.addToken(name, p.tokens[tenant])
		for _, user := range []function{{tenant, 3}, {tenant, changing}} {
			b.addSecret(p.secretsKey[0], name, user.secret(), p.secretValue(user))
		}
		for index := range perTenant {
			b.addFunction(function{tenant, index})
		}
	}
	for _, token := range p.spare {
		b.addToken(tenantName(0), token)
	}
}

func (b builder) addToken(tenant, token string) {
	hash := sha256.Sum256([]byte(token))
	b.apply(catalog.Command{Kind: catalog.SetAccess, Resource: &api.Resource{
		Kind: api.KindToken, Tenant: tenant, Name: tokenID(token),
		Token: &api.Token{Label: "ci", Role: api.RoleDeploy, Hash: hash[:], CreatedMs: time.Now().UnixMilli()},
	}})
}

func (b builder) addSecret(key keyring.Key, tenant, name, value string) {
	b.apply(catalog.Command{Kind: catalog.SetResource, Resource: &api.Resource{
		Kind: api.KindSecret, Tenant: tenant, Name: name,
		Secret: &api.Secret{KeyID: key.ID, Ciphertext: key.Seal(tenant, name, value)},
	}})
}

func (b builder) addFunction(f function) {
	b.apply(catalog.Command{Kind: catalog.PutFunction, Function: f.spec(1)})
	if f.hasHistory() {
		// This stands for the deployments in between. Nobody shares the entry yet, so it may be modified.
		skipped := *lastVersion - catalog.KeepVersions
		b.Function(tenantName(f.tenant), f.name()).Last = skipped
		for version := skipped + 1; version <= *lastVersion; version++ {
			b.apply(catalog.Command{Kind: catalog.PutFunction, Function: f.spec(version)})
		}
	}
	if !f.hasSchedule() {
		return
	}
	schedule := &api.Schedule{
		Cron: fmt.Sprintf("%d %d 29 2 *", f.tenant%60, f.tenant/60%24), Function: f.name(), Zone: zoneName,
		SinceMs: time.Now().UnixMilli(),
	}
	if f.tenant == 0 {
		schedule.Zone = zoneName[:2] + "*"
	}
	b.apply(catalog.Command{Kind: catalog.SetResource, Resource: &api.Resource{
		Kind: api.KindSchedule, Tenant: tenantName(f.tenant), Name: "leap-day", Schedule: schedule,
	}})
}
