package setup

import (
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

// Daemons have NATS users with only the permissions that they need. A user's credentials are signed by the cluster's
// account, so that a new machine needs no change on the servers.

// identities signs the credentials of one cluster's NATS users.
type identities struct{ account nkeys.KeyPair }

// newIdentities also returns their serverConfig.
func newIdentities() (*identities, []byte, error) {
	account, err := nkeys.CreateAccount()
	if err != nil {
		return nil, nil, err
	}
	i := &identities{account}
	config, err := i.serverConfig()
	return i, config, err
}

// serverConfig returns the configuration of the servers, which has no secrets.
func (i *identities) serverConfig() ([]byte, error) {
	operator, err := nkeys.CreateOperator()
	if err != nil {
		return nil, err
	}
	system, err := nkeys.CreateAccount() // the servers of a cluster use it among themselves
	if err != nil {
		return nil, err
	}
	self := jwt.NewOperatorClaims(servers.PublicKey(operator))
	self.Name, self.SystemAccount = "rubato", servers.PublicKey(system)
	head, err := self.Encode(operator)
	if err != nil {
		return nil, err
	}
	var list strings.Builder
	for _, a := range []struct {
		name string
		key  nkeys.KeyPair
	}{{"rubato", i.account}, {"system", system}} {
		c := jwt.NewAccountClaims(servers.PublicKey(a.key))
		c.Name = a.name
		if a.key == i.account {
			c.Limits.JetStreamLimits = jwt.JetStreamLimits{
				MemoryStorage: jwt.NoLimit, DiskStorage: jwt.NoLimit, Streams: jwt.NoLimit, Consumer: jwt.NoLimit,
			}
		}
		text, err := c.Encode(operator)
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(&list, "  %s: %s\n", c.Subject, text)
	}
	conf := fmt.Sprintf("# NATS accounts of this cluster. You can add NATS server options.\noperator: %s\n"+
		"system_account: %s\nresolver: MEMORY\nresolver_preload: {\n%s}\n",
		head, servers.PublicKey(system), list.String())
	return []byte(conf), nil
}

// user returns the credentials file of a user. With nil permissions, the user is unrestricted.
func (i *identities) user(name string, r *permissions) ([]byte, error) {
	key, err := nkeys.CreateUser()
	if err != nil {
		return nil, err
	}
	c := jwt.NewUserClaims(servers.PublicKey(key))
	c.Name = name
	if r != nil {
		c.Pub.Allow.Add(r.publish...)
		c.Sub.Allow.Add(r.subscribe...)
		if r.linkOnly {
			c.AllowedConnectionTypes.Add(jwt.ConnectionTypeLeafnode)
			c.Subs = maxLinkSubscriptions
		}
		if r.respond {
			c.Resp = &jwt.ResponsePermission{MaxMsgs: 1, Expires: 2 * time.Minute}
		}
	}
	text, err := c.Encode(i.account)
	if err != nil {
		return nil, err
	}
	seed, err := key.Seed()
	if err != nil {
		return nil, err
	}
	return jwt.FormatUserConfig(text, seed)
}

// maxLinkSubscriptions limits those of a joined site, including those that NATS itself needs.
const maxLinkSubscriptions = 64
