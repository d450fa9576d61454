package broker

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/base/ops"
)

// AllTenants in Config.Tenants allows every tenant.
const AllTenants = "*"

// Limits of the settings. A scheduler does not start with more.
const (
	maxBrokers   = 64
	maxAddresses = 32
	maxPrefixes  = 64
)

// mechanisms are Kafka's SASL mechanisms. The first is the default.
var mechanisms = []string{"plain", "scram-sha-256", "scram-sha-512"}

// Config is a broker that an operator has named in a scheduler's settings.
type Config struct {
	// Name is what sources give.
	Name string `koanf:"name"`
	// Kind and Mechanism can be in any case.
	Kind Kind `koanf:"kind"`
	// Addresses are HOST[:PORT].
	Addresses []string  `koanf:"addresses"`
	TLS       TLSConfig `koanf:"tls"`
	// User, Password, PasswordFile, CredentialsFile and TLS.Cert are the operator's credentials. For NATS, a password
	// without a user is a token.
	User            string      `koanf:"user"`
	Password        conf.Secret `koanf:"password" secret:"true"`
	PasswordFile    string      `koanf:"password_file"`
	CredentialsFile string      `koanf:"credentials_file"`
	// Mechanism is one of mechanisms. It also applies to the secrets of sources.
	Mechanism string `koanf:"mechanism"`
	// Tenants may use the broker. It cannot be empty.
	Tenants []string `koanf:"tenants"`
	// TopicPrefixes limit the topics of all sources, and can contain {tenant}. The prefix "" allows every topic. If
	// several tenants share a broker without prefixes, each source needs a secret.
	TopicPrefixes []string `koanf:"topic_prefixes"`
}

// TLSConfig is a broker's TLS. Each of its settings turns it on.
type TLSConfig struct {
	Enable       bool `koanf:"enable"`
	ops.TLSFiles `koanf:",squash"`
	// ServerName is the name in the broker's certificate, if that is not the host that is dialed.
	ServerName string `koanf:"server_name"`
}

// Enabled reports whether connections use TLS.
func (t TLSConfig) Enabled() bool { return t != TLSConfig{} }

func (c *Config) kind() Kind { return Kind(strings.ToLower(string(c.Kind))) }

func (c *Config) mechanism() string {
	if c.kind() != Kafka {
		return ""
	}
	return cmp.Or(strings.ToLower(c.Mechanism), mechanisms[0])
}

func (c *Config) allows(tenant string) bool {
	return slices.Contains(c.Tenants, tenant) || slices.Contains(c.Tenants, AllTenants)
}

// needsSecret reports whether only the broker's own access control can isolate its tenants.
func (c *Config) needsSecret() bool {
	shared := slices.ContainsFunc(c.Tenants, func(t string) bool { return t == AllTenants || t != c.Tenants[0] })
	return shared && len(c.TopicPrefixes) == 0
}

// Files returns the settings that name a file, and are set.
func (c *Config) Files() []*string {
	all := []*string{&c.TLS.CA, &c.TLS.Cert, &c.TLS.Key, &c.PasswordFile, &c.CredentialsFile}
	return slices.DeleteFunc(all, func(name *string) bool { return *name == "" })
}

// HostPorts returns the valid addresses as HOST:PORT.
func (c *Config) HostPorts() (out []string) {
	for _, a := range c.Addresses {
		if a, err := c.hostPort(a); err == nil {
			out = append(out, a)
		}
	}
	return out
}

func (c *Config) defaultPort() string {
	switch tls := c.TLS.Enabled(); {
	case c.kind() == MQTT && tls:
		return "8883"
	case c.kind() == MQTT:
		return "1883"
	case c.kind() == Kafka && tls:
		return "9093"
	case c.kind() == Kafka:
		return "9092"
	}
	return "4222"
}

var hostRE = regexp.MustCompile(`^[a-z0-9_-]+(\.[a-z0-9_-]+)*\.?$`)

// hostPort normalizes an address. Its errors do not quote it, since it may contain a password.
func (c *Config) hostPort(address string) (string, error) {
	switch {
	case strings.Contains(address, "://"):
		return "", errors.New("want HOST:PORT, not a URL: the protocol belongs in kind and tls.enable")
	case strings.Contains(address, "@"):
		return "", errors.New("want HOST:PORT: credentials belong in user and password_file")
	case strings.Contains(address, ","):
		return "", errors.New("want one HOST:PORT in each item of the list")
	}
	address = strings.ToLower(strings.TrimSpace(address))
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host, port = strings.TrimSuffix(strings.TrimPrefix(address, "["), "]"), c.defaultPort()
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		if class := reservedClass(ip); class != "" {
			return "", fmt.Errorf("%s is %s, which no broker can have", ip, class)
		}
	} else if !hostRE.MatchString(host) {
		return "", errors.New("want HOST:PORT, with a host name or an IP address")
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return "", errors.New("want a port of 1-65535")
	}
	return net.JoinHostPort(host, strconv.FormatUint(n, 10)), nil
}

// Validate returns all errors of the settings. It also reads their files.
func (c *Config) Validate() error {
	v := api.Validator{Prefix: fmt.Sprintf("broker %.64q: ", c.Name)}
	v.Add(api.CheckName("broker name", c.Name))
	if !slices.Contains([]Kind{MQTT, Kafka, NATS}, c.kind()) {
		v.Require(false, "kind %.20q: want mqtt, kafka or nats (TLS is the setting tls.enable)", c.Kind)
		return v.Err() // the other checks depend on it
	}
	v.Require(len(c.Addresses) >= 1 && len(c.Addresses) <= maxAddresses, "addresses: want 1-%d, each HOST:PORT",
		maxAddresses)
	for i, a := range c.Addresses {
		_, err := c.hostPort(a)
		v.Require(err == nil, "address %d: %v", i+1, err)
	}
	c.checkCredentials(&v)
	c.checkTenants(&v)
	_, err := c.endpoint()
	v.Require(err == nil, "%v", err)
	return v.Err()
}

func (c *Config) hasPassword() bool { return c.Password != "" || c.PasswordFile != "" }

func (c *Config) checkCredentials(v *api.Validator) {
	kind := c.kind()
	v.Require(c.Password == "" || c.PasswordFile == "", "password and password_file: want only one")
	v.Require(c.Password != conf.Redacted, "password is %s, which --print-config prints in place of a secret",
		conf.Redacted)
	v.Require(c.User != "" || !c.hasPassword() || kind == NATS, "user: want one for the password")
	v.Require(c.User == "" || c.hasPassword() || kind == MQTT, "password_file or password: want one for the user")
	v.Require(c.Mechanism == "" || kind == Kafka, "mechanism: only Kafka brokers have this setting")
	v.Require(kind != Kafka || slices.Contains(mechanisms, c.mechanism()), "mechanism %.20q: want one of %s",
		c.Mechanism, strings.Join(mechanisms, ", "))
	v.Require(c.CredentialsFile == "" || kind == NATS, "credentials_file: only NATS brokers have this setting")
	v.Require(c.CredentialsFile == "" || !c.hasPassword(), "credentials_file and a password: want only one")
}

func (c *Config) checkTenants(v *api.Validator) {
	v.Require(len(c.Tenants) > 0, "tenants: want those that may use the broker, or %q for all", AllTenants)
	for _, tenant := range c.Tenants {
		v.Require(tenant == AllTenants || api.CheckName("tenant", tenant) == nil,
			"tenants: %.64q: want the name of a tenant, in lower case, or %q for all", tenant, AllTenants)
	}
	v.Require(len(c.TopicPrefixes) <= maxPrefixes, "topic_prefixes: want at most %d", maxPrefixes)
	for _, prefix := range c.TopicPrefixes {
		err := checkPrefix(c.kind(), prefix)
		v.Require(err == nil, "topic_prefixes: %.80q: %v", prefix, err)
	}
	credentials := c.User != "" || c.hasPassword() || c.CredentialsFile != "" || c.TLS.Cert != ""
	v.Require(!credentials || !c.needsSecret(), "topic_prefixes: tenants who share the broker's credentials could read "+
		`each other's messages. Set [%q], or [""] to allow that, or remove the credentials so that each source needs `+
		"its own secret", tenantVariable+separator(c.kind()))
}

// ValidateAll returns all errors of a scheduler's brokers. own are the cluster's servers, each HOST:PORT.
func ValidateAll(configs []Config, own []string) error {
	var v api.Validator
	v.Require(len(configs) <= maxBrokers, "%d brokers: want at most %d", len(configs), maxBrokers)
	names := map[string]bool{}
	for _, c := range configs {
		v.Add(c.Validate())
		v.Require(!names[c.Name], "two brokers have the name %.64q", c.Name)
		names[c.Name] = true
		for _, a := range c.HostPorts() {
			v.Require(!slices.ContainsFunc(own, func(server string) bool { return sameAddress(a, server) }),
				"broker %q: %s is %s", c.Name, a, ownServer)
		}
	}
	return v.Err()
}
