package setup

import (
	"slices"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

// fileUsers, in the directory "admin", records the NATS users that were issued, so that they can be revoked.
const fileUsers = "users.yaml"

// issued is the content of fileUsers.
type issued struct {
	// Complete means that no other user is valid. Releases up to 0.6.0 recorded none.
	Complete bool `yaml:"complete"`
	// Renewed is when all users were last replaced.
	Renewed time.Time `yaml:"renewed,omitempty"`
	// Keys has the public keys of each machine's users, the oldest first.
	Keys map[string][]string `yaml:"keys"`
	// Revoked are the machines that have got no new users since their revocation.
	Revoked []string `yaml:"revoked,omitempty,flow"`
}

func (c *Cluster) saveUsers() error {
	text, err := yaml.Marshal(c.users)
	if err != nil {
		return err
	}
	return c.write(admin, map[string][]byte{fileUsers: text})
}

// recordUsers adds the users in a machine's directory to the record, without saving it.
func (c *Cluster) recordUsers(name string) {
	if c.users.Keys == nil {
		c.users.Keys = map[string][]string{}
	}
	for _, file := range allinone.CredentialFiles {
		user, err := servers.ReadUser(c.path(name, file))
		if err == nil && !slices.Contains(c.users.Keys[name], user.Subject) { // no machine has all these files
			c.users.Keys[name] = append(c.users.Keys[name], user.Subject)
		}
	}
}

// renewOperator writes a new unrestricted user.
func (c *Cluster) renewOperator() error {
	creds, err := c.nats.user("admin", nil)
	if err != nil {
		return err
	}
	return c.write(admin, map[string][]byte{fileOperator: creds})
}
