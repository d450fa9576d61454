package servers

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nkeys"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/durable"
)

// revokedFile has a server's revocations. It only grows, so a restored catalog undoes none.
const revokedFile = "revoked.json"

// accounts changes the accounts of the running NATS server. "rubato init" discards the operator's key, so the server
// also trusts an operator whose key exists only in this process. It is safe for concurrent use.
type accounts struct {
	main string // the public key of the daemons' account
	file string
	// operator signs accounts, and signer the users of this process.
	operator, signer nkeys.KeyPair

	mu sync.Mutex
	// revoked has, for each key, the Unix time up to which its users were issued. The key jwt.All stands for all.
	revoked jwt.RevocationList
	unsaved bool
	// links are the accounts of joined sites' links.
	links   map[string]bool
	system  string // the public key of the servers' account
	managed bool   // see trust
}

func newAccounts(cfg *Config) (*accounts, error) {
	a := &accounts{main: cfg.Account, file: filepath.Join(cfg.Dir, revokedFile), revoked: jwt.RevocationList{}}
	a.links = map[string]bool{}
	for _, account := range cfg.Links {
		a.links[account] = true
	}
	text, err := os.ReadFile(a.file)
	if err == nil {
		err = json.Unmarshal(text, &a.revoked)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s (every server has a copy): %w", a.file, err)
	}
	a.operator, err = nkeys.CreateOperator()
	if err != nil {
		return nil, err
	}
	a.signer, err = nkeys.CreateAccount()
	return a, err
}

// PublicKey returns the public key of a pair that was just made or read, which cannot fail.
func PublicKey(k nkeys.KeyPair) string {
	s, err := k.PublicKey()
	if err != nil {
		panic(err)
	}
	return s
}

// trust adds this process's operator to the options. It reports false if they are not those of "rubato init".
func (a *accounts) trust(o *server.Options) bool {
	if _, inMemory := o.AccountResolver.(*server.MemAccResolver); !inMemory || a.main == "" {
		return false
	}
	a.system = o.SystemAccount
	for _, hub := range o.LeafNode.Remotes {
		if hub.LocalAccount != a.main { // this is a joined site
			a.links[hub.LocalAccount] = true
		}
	}
	o.TrustedOperators = append(o.TrustedOperators, jwt.NewOperatorClaims(PublicKey(a.operator)))
	return true
}

// applyLocked gives a server the revocations. It closes the connections of these users.
func (a *accounts) applyLocked(ns *server.Server) error {
	token, err := ns.AccountResolver().Fetch(a.main)
	if err != nil {
		return fmt.Errorf("account %s: %w", a.main, err)
	}
	claims, err := jwt.DecodeAccountClaims(token)
	if err != nil {
		return err
	}
	claims.Revocations = maps.Clone(a.revoked)
	err = a.update(ns, claims)
	for account := range a.links {
		err = errors.Join(err, a.applyLinkLocked(ns, account))
	}
	return err
}

// applyLinkLocked gives a server the account of a link. It has no JetStream.
func (a *accounts) applyLinkLocked(ns *server.Server, account string) error {
	claims := jwt.NewAccountClaims(account)
	if account == a.main || account == a.system {
		return fmt.Errorf("%w: %s cannot be the account of a link", api.ErrInvalid, account)
	}
	if a.revoked[account] != 0 {
		claims.Revocations = jwt.RevocationList{jwt.All: forever}
	}
	return a.update(ns, claims)
}

// update adds or replaces an account. A server that has yet to start loads it from the resolver. But NATS cannot encode
// a token with more than about 11,000 revocations. The resolver then keeps its previous token, and the server loads
// that one at once and gets the claims directly, so that it has them before it accepts a connection.
func (a *accounts) update(ns *server.Server, claims *jwt.AccountClaims) error {
	claims.SigningKeys.Add(PublicKey(a.signer))
	token, err := claims.Encode(a.operator)
	if err != nil && !errors.Is(err, jwt.ErrTokenTooLarge) {
		return err
	}
	if err == nil {
		err = ns.AccountResolver().Store(claims.Subject, token)
		if err != nil || !ns.Running() {
			return err
		}
	}
	account, err := ns.LookupAccount(claims.Subject)
	if err == nil {
		ns.UpdateAccountClaims(account, claims)
	}
	return err
}

// errOtherAccounts: the server's accounts cannot be changed.
var errOtherAccounts = errors.New(`its NATS accounts are not those of "rubato init"`)

// Enforce locks out what the catalog's revocations name, and saves them. It is cheap if none is new.
func (s *Servers) Enforce(fleet []api.Resource) error {
	a := s.accounts
	a.mu.Lock()
	defer a.mu.Unlock()
	revoke := func(key string, issuedUntil int64) {
		if a.revoked[key] < issuedUntil {
			a.revoked[key], a.unsaved = issuedUntil, true
		}
	}
	for i := range fleet {
		if r := fleet[i].Revocation; r != nil {
			revoke(jwt.All, r.BeforeMs/1000-1)
			for _, key := range r.Keys {
				revoke(key, forever)
			}
		}
	}
	if !a.unsaved {
		return nil
	}
	if !a.managed {
		return errOtherAccounts
	}
	text, err := json.Marshal(a.revoked)
	if err != nil {
		return err
	}
	err = errors.Join(a.applyLocked(s.NATS.current.Load()), durable.Write(a.file, text)) // also with a full disk
	a.unsaved = err != nil
	return err
}

// forever is a Unix time after that of all users.
const forever = 1 << 40
