package broker

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/conf"
)

const encodingHint = "in a password, percent-encode the characters , / ? # % and spaces, or use password-file=FILE"

// UnmarshalText reads NAME=SCHEME://[USER:PASSWORD@]HOST[:PORT][,HOST[:PORT]]...[,OPTION=VALUE]..., the form of flags
// and environment variables. Its errors quote nothing that can be part of a password.
func (c *Config) UnmarshalText(text []byte) error {
	name, rest, _ := strings.Cut(string(text), "=")
	if api.CheckName("name", name) != nil || !strings.Contains(rest, "://") {
		return errors.New("want NAME=URL with a name in lower case, such as plant=mqtt://localhost:1883")
	}
	*c = Config{Name: name}
	parts := strings.Split(rest, ",")
	err := c.setURL(parts[0])
	for _, option := range parts[1:] {
		if err == nil {
			err = c.setOption(option)
		}
	}
	if err != nil {
		return fmt.Errorf("broker %q: %w", name, err)
	}
	if c.Kind == NATS && !c.hasPassword() { // nats://TOKEN@HOST
		c.User, c.Password = "", conf.Secret(c.User)
	}
	return nil
}

func (c *Config) setURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return errors.New("want SCHEME://[USER:PASSWORD@]HOST[:PORT]; " + encodingHint)
	}
	kind, tls := strings.CutSuffix(u.Scheme, "+tls")
	if kind == "mqtts" {
		kind, tls = string(MQTT), true
	}
	if c.Kind = Kind(kind); c.Kind != MQTT && c.Kind != Kafka && c.Kind != NATS {
		return errors.New("want the scheme mqtt, kafka or nats, or with TLS mqtts, kafka+tls or nats+tls")
	}
	if strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" {
		return errors.New("want a URL without a path or query, since sources name the topics; " + encodingHint)
	}
	password, _ := u.User.Password()
	c.Addresses, c.TLS.Enable, c.User, c.Password = []string{u.Host}, tls, u.User.Username(), conf.Secret(password)
	return nil
}

func (c *Config) setOption(option string) error {
	key, value, named := strings.Cut(option, "=")
	single := map[string]*string{
		"ca-file": &c.TLS.CA, "cert-file": &c.TLS.Cert, "key-file": &c.TLS.Key, "server-name": &c.TLS.ServerName,
		"password-file": &c.PasswordFile, "credentials-file": &c.CredentialsFile, "mechanism": &c.Mechanism,
	}
	switch {
	case !named && !strings.Contains(option, "@"):
		c.Addresses = append(c.Addresses, option)
	case key == "tenant":
		c.Tenants = append(c.Tenants, value)
	case key == "topic-prefix":
		c.TopicPrefixes = append(c.TopicPrefixes, value)
	case single[key] == nil:
		return errors.New("unknown option: want ca-file, cert-file, key-file, server-name, password-file, " +
			"credentials-file, mechanism, tenant or topic-prefix; " + encodingHint)
	case value == "" || *single[key] != "":
		return fmt.Errorf("%s: want one value", key)
	default:
		*single[key] = value
	}
	return nil
}
