package broker

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// configured is the Directory of a scheduler's settings. It is immutable.
type configured struct {
	brokers []Config // by name
	drivers map[Kind]Driver
	own     func() []string
}

// NewDirectory validates brokers, and returns their Directory. own returns the cluster's servers, each HOST:PORT, which
// no Endpoint dials. It may be nil.
func NewDirectory(brokers []Config, drivers map[Kind]Driver, own func() []string) (Directory, error) {
	if own == nil {
		own = func() []string { return nil }
	}
	if err := ValidateAll(brokers, own()); err != nil {
		return nil, err
	}
	byName := func(a, b Config) int { return strings.Compare(a.Name, b.Name) }
	return &configured{slices.SortedFunc(slices.Values(brokers), byName), drivers, own}, nil
}

// List implements Directory.
func (d *configured) List(tenant string) (out []api.Broker) {
	for _, c := range d.brokers {
		if c.allows(tenant) {
			out = append(out, api.Broker{
				Name: c.Name, Kind: string(c.kind()), TopicPrefixes: c.prefixes(tenant), NeedsSecret: c.needsSecret(),
			})
		}
	}
	return out
}

// Resolve implements Directory.
func (d *configured) Resolve(tenant string, s *api.EventSource, secret []byte) (Kind, Driver, Endpoint, error) {
	i := slices.IndexFunc(d.brokers, func(c Config) bool { return c.Name == s.Broker && c.allows(tenant) })
	if i < 0 {
		return "", nil, Endpoint{}, NotFound(s.Broker, d.List(tenant))
	}
	c := &d.brokers[i]
	if err := c.checkTopics(tenant, s.Topics); err != nil {
		return "", nil, Endpoint{}, err
	}
	e, err := c.endpointFor(s, secret)
	if err != nil {
		return "", nil, Endpoint{}, err
	}
	driver := d.drivers[c.kind()]
	if driver == nil {
		return "", nil, Endpoint{}, fmt.Errorf("%w: this scheduler has no driver for %s", api.ErrUnavailable, c.kind())
	}
	e.Dial = dialer{loopback: slices.ContainsFunc(e.Addresses, isLoopback), own: d.own}.dial
	return c.kind(), driver, e, nil
}

// endpointFor chooses the credentials of a source. Its secret replaces all of the operator's but the client
// certificate, which a broker may require in addition. Validate ensures that a broker that needs secrets has none.
func (c Config) endpointFor(s *api.EventSource, secret []byte) (Endpoint, error) {
	form := "USER:PASSWORD"
	if c.kind() == NATS {
		form += " or a token"
	}
	var user, password string
	var err error
	switch {
	case s.Secret != "" || secret != nil:
		if user, password, err = parseSecret(c.kind(), secret); err != nil {
			return Endpoint{}, fmt.Errorf("%w: the secret %s %w: want %s", api.ErrInvalid, s.Secret, err, form)
		}
		c.PasswordFile, c.CredentialsFile = "", ""
	case c.needsSecret():
		return Endpoint{}, fmt.Errorf("%w: the broker %s needs this tenant's own credentials: store %s as a secret, and "+
			"name it in the source (--secret)", api.ErrInvalid, c.Name, form)
	}
	e, err := c.endpoint()
	if err != nil {
		return Endpoint{}, fmt.Errorf("%w: an operator must fix the settings of the broker %s: %w", api.ErrUnavailable,
			c.Name, err)
	}
	if password != "" {
		e.User, e.Password = user, password
	}
	return e, nil
}

// NotFound is the error for a broker that is not among a tenant's. It is the same whether or not others have it.
func NotFound(name string, available []api.Broker) error {
	if len(available) == 0 {
		return fmt.Errorf("%w: broker %q: this tenant has no brokers. An operator adds one to the schedulers' setting "+
			"brokers, or with rubato up --broker %s=mqtt://HOST:1883", api.ErrNotFound, name, name)
	}
	names := make([]string, len(available))
	for i, b := range available {
		names[i] = b.Name
	}
	slices.Sort(names)
	return fmt.Errorf("%w: broker %q: this tenant has %s. An operator adds others to the schedulers' setting brokers",
		api.ErrNotFound, name, strings.Join(slices.Compact(names), ", "))
}

// Spoolers implements Directory. It includes those without a broker, which may have been removed from the settings.
func (d *configured) Spoolers() (out []Spooler) {
	for _, kind := range slices.Sorted(maps.Keys(d.drivers)) {
		if s, ok := d.drivers[kind].(Spooler); ok {
			out = append(out, s)
		}
	}
	return out
}
