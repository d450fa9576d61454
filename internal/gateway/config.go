package gateway

import (
	"regexp"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/hosts"
)

// Token is one credential.
type Token struct {
	Token  string `koanf:"token" secret:"true" doc:"bearer token"`
	Tenant string `koanf:"tenant" doc:"tenant that the token acts as"`
	// Operator allows the holder to see and change what concerns all tenants.
	Operator bool `koanf:"operator" doc:"grants operator access to all tenants and zones"`
	// AccessKey lets AWS clients use the token: it is their access key, and the token is their secret.
	AccessKey string `koanf:"access_key" doc:"access key for AWS clients, which use the token as the secret"`
	// CallOnly limits the token to routes with Protocol.Calls.
	CallOnly bool `koanf:"call_only" doc:"the token can only call functions and models"`
}

// Identity returns what the token stands for.
func (t Token) Identity() Identity {
	return Identity{Tenant: t.Tenant, Operator: t.Operator, CallOnly: t.CallOnly, Credential: "file token of " + t.Tenant}
}

// Config of a gateway.
type Config struct {
	// Auth is "on" (bearer tokens) or "off" (every caller is an operator, and names its tenant in X-Tenant).
	Auth string `koanf:"auth" doc:"on requires bearer tokens; off gives every caller full access"`
	// TokensFile is a YAML file with a list of tokens. It keeps secrets out of the configuration.
	TokensFile string  `koanf:"tokens_file" doc:"YAML list of {token, tenant, operator, access_key, call_only}"`
	Tokens     []Token `koanf:"-"`
	// Hosts are extra names of a gateway that listens on loopback only, with auth off. See hosts.Local.
	Hosts []string `koanf:"hosts" doc:"with auth off on loopback: additional allowed Host names, such as *.example.org"`
	// Domain is the wildcard domain: each function is the root of a name below it. See target.label.
	Domain       string `koanf:"domain" doc:"wildcard domain; each function is served at NAME.DOMAIN"`
	DomainTenant string `koanf:"domain_tenant" doc:"tenant of NAME.DOMAIN; others use NAME--TENANT.DOMAIN"`
	// SameOriginTenants share the origin of /function/ with DomainTenant: see sharedOrigin.
	SameOriginTenants []string `koanf:"same_origin_tenants" doc:"further tenants with cookies under /function/; *: all"`
	// CustomDomains has the function of each custom host name.
	CustomDomains map[string]string `koanf:"custom_domains" doc:"custom host names: {HOST: NAME[:QUALIFIER][.TENANT]}"`
	// Certificates are for the host names of functions. The owner of the listener loads them.
	Certificates map[string]string `koanf:"certificates" doc:"PEM files for function host names: {CERT_FILE: KEY_FILE}"`
	// TrustedProxies are networks in CIDR notation, or addresses. Without them, the caller is the connection's peer.
	TrustedProxies []string `koanf:"trusted_proxies" doc:"proxy addresses or CIDRs whose X-Forwarded-For is trusted"`
	// MaxInFlight limits the requests in progress, MaxTenantInFlight those of one tenant. More get 429.
	MaxInFlight       int64 `koanf:"max_in_flight" doc:"maximum concurrent requests; more get 429"`
	MaxTenantInFlight int64 `koanf:"max_tenant_in_flight" doc:"maximum concurrent requests per tenant; more get 429"`
	// MaxBodyBytes limits the memory for all payloads that are being received.
	MaxBodyBytes int64 `koanf:"max_body_bytes" doc:"payload bytes received at once, 7/8 for one tenant; more get 429"`
	// MaxObjectBytes limits the size of an uploaded object.
	MaxObjectBytes int64 `koanf:"max_object_bytes" doc:"maximum size of an uploaded object"`
	// BodyGrace is how long the gateway waits for the body of a request, or for a client to read a response. Long bodies
	// get more time.
	BodyGrace time.Duration `koanf:"body_grace" doc:"timeout for sending or receiving a body, plus 1 s per 16 KiB"`
	// Models has its own group in a scheduler's settings.
	Models ModelsConfig `koanf:"-"`
}

// DefaultConfig requires tokens.
func DefaultConfig() Config {
	return Config{
		Auth: "on", MaxInFlight: 16384, MaxTenantInFlight: 8192, MaxBodyBytes: 1 << 30, MaxObjectBytes: 1 << 30,
		BodyGrace: 30 * time.Second, DomainTenant: "default", Models: ModelsConfig{Tenant: "default"},
	}
}

// Validate reports all errors at once.
func (c Config) Validate() error {
	v := api.Validator{Prefix: "gateway: "}
	v.Require(c.Auth == "on" || c.Auth == "off", "auth %q: want on or off", c.Auth)
	wrong := hosts.Check(c.Hosts)
	v.Require(wrong == nil, "hosts %v", wrong)
	_, wrong = parseProxies(c.TrustedProxies)
	v.Require(wrong == nil, "trusted_proxies %v", wrong)
	_, wrong = newHostNames(c)
	v.Add(wrong)
	for _, tenant := range c.SameOriginTenants {
		v.Require(tenant == "*" || api.CheckName("tenant", tenant) == nil,
			"same_origin_tenants %q: want the name of a tenant, or *", tenant)
	}
	v.Require(c.MaxInFlight > 0 && c.MaxTenantInFlight > 0, "max_in_flight and max_tenant_in_flight: want more than 0")
	v.Require(c.BodyGrace > 0, "body_grace %v: want more than 0", c.BodyGrace)
	v.Require(c.MaxBodyBytes >= 2*api.MaxPayloadBytes, "max_body_bytes %d: want at least %d, two of the largest payloads",
		c.MaxBodyBytes, 2*api.MaxPayloadBytes)
	v.Require(c.MaxObjectBytes > 0, "max_object_bytes %d: want more than 0", c.MaxObjectBytes)
	tokens, _, err := c.tokens()
	v.Add(err)
	owner, keys := map[string]string{}, map[string]bool{}
	for i, t := range slices.Concat(c.Tokens, tokens) {
		other, twice := owner[t.Token]
		v.Require(!twice, "token %d of tenant %s also belongs to tenant %s: want each token once", i, t.Tenant, other)
		owner[t.Token] = t.Tenant
		v.Require(len(t.Token) >= minToken, "token %d of tenant %s: want at least %d characters", i, t.Tenant, minToken)
		v.Add(api.CheckName("tenant", t.Tenant))
		v.Require(!t.Operator || !t.CallOnly, "token %d of tenant %s: want operator or call_only, not both", i, t.Tenant)
		if t.AccessKey != "" {
			v.Require(!keys[t.AccessKey], "access key %q belongs to two tokens: want each key once", t.AccessKey)
			keys[t.AccessKey] = true
			v.Require(accessKeyRE.MatchString(t.AccessKey), "access key %q: want 3-128 letters, digits, '-' and '_'",
				t.AccessKey)
		}
	}
	return v.Err()
}

// minToken is the shortest allowed token. Shorter ones are too easy to guess.
const minToken = 16

var accessKeyRE = regexp.MustCompile(`^[A-Za-z0-9_-]{3,128}$`)
