package servers

import (
	"cmp"
	"net/url"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

// Admit lets a joined site link to this server with the users of its account, unless that is revoked. Each link has
// its own account, since NATS lets a leaf node publish some subjects whatever its permissions are.
func (s *Servers) Admit(account string) error {
	a := s.accounts
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.links[account]:
		return nil
	case !a.managed:
		return errOtherAccounts
	}
	err := a.applyLinkLocked(s.NATS.current.Load(), account)
	if err == nil {
		a.links[account] = true
	}
	return err
}

// addOpenLinks sets up Config.Links. The links are as separate from the daemons as with Config.Accounts, but nothing is
// authenticated: a user's name selects its account.
func addOpenLinks(o *server.Options, links []string) {
	if len(links) == 0 {
		return
	}
	o.NoAuthUser = "daemons"
	o.Users = []*server.User{{Username: o.NoAuthUser}}
	for _, name := range links {
		account := server.NewAccount(name)
		o.Accounts = append(o.Accounts, account)
		o.Users = append(o.Users, &server.User{Username: name, Password: name, Account: account})
	}
	for _, hub := range o.LeafNode.Remotes {
		hub.LocalAccount = links[0]
		for _, u := range hub.URLs {
			u.User = url.UserPassword(links[0], links[0])
		}
	}
}

// Link is a connection between a joined site and the hub.
type Link struct {
	// Server is the name of the one at the other end.
	Server string
	// Received and Sent count the bytes of messages.
	Received, Sent int64
	// ID changes with each connection.
	ID uint64
}

// Links returns the newest link of each account that is admitted.
func (s *Servers) Links() map[string]Link {
	all, err := s.NATS.current.Load().Leafz(nil)
	if err != nil {
		return nil
	}
	s.accounts.mu.Lock()
	defer s.accounts.mu.Unlock()
	links := map[string]Link{}
	for _, l := range all.Leafs {
		if s.accounts.links[l.Account] && s.accounts.revoked[l.Account] == 0 && l.ID > links[l.Account].ID {
			links[l.Account] = Link{l.Name, l.InBytes, l.OutBytes, l.ID}
		}
	}
	return links
}

// Subscribed reports whether a message in an account would reach somebody.
func (s *Servers) Subscribed(account, subject string) bool {
	found, err := s.NATS.current.Load().LookupAccount(account)
	return err == nil && found.SubscriptionInterest(subject)
}

// Connect returns an unrestricted connection to an account, or with "" to that of the daemons. Only this server accepts
// its user. It buffers nothing while NATS restarts, and does not receive its own messages.
func (s *Servers) Connect(account string, onError nats.ErrHandler) (*nats.Conn, error) {
	key, err := nkeys.CreateUser()
	if err != nil {
		return nil, err
	}
	issue := func() (string, error) { // for each attempt, since a revocation by time hits this user, too
		user := jwt.NewUserClaims(PublicKey(key))
		user.Name, user.IssuerAccount = "relay", cmp.Or(account, s.accounts.main)
		return user.Encode(s.accounts.signer)
	}
	user := nats.UserJWT(issue, key.Sign)
	if len(s.cfg.Links) > 0 {
		user = nats.UserInfo(account, account)
	}
	return nats.Connect("", nats.InProcessServer(s.NATS), user, nats.Name("relay"),
		nats.NoEcho(), nats.MaxReconnects(-1), nats.ReconnectWait(linkRetry), nats.ReconnectBufSize(-1),
		nats.IgnoreAuthErrorAbort(), nats.ErrorHandler(onError))
}
