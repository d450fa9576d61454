package servers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/rubato-faas/rubato/api"
)

// withAccounts returns the configuration of servers with accounts as "rubato init" makes them,
// and the daemons' account.
func withAccounts(t *testing.T) (Config, nkeys.KeyPair) {
	operator, operatorErr := nkeys.CreateOperator()
	system, systemErr := nkeys.CreateAccount()
	account, accountErr := nkeys.CreateAccount()
	must(t, errors.Join(operatorErr, systemErr, accountErr))
	sign := func(claims jwt.Claims) string {
		token, err := claims.Encode(operator)
		must(t, err)
		return token
	}
	daemons := jwt.NewAccountClaims(PublicKey(account))
	daemons.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, Streams: -1, Consumer: -1}
	text := fmt.Appendf(nil, "operator: %s\nsystem_account: %s\nresolver: MEMORY\n"+
		"resolver_preload: {\n%[2]s: %s\n%s: %s\n}\n", sign(jwt.NewOperatorClaims(PublicKey(operator))),
		PublicKey(system), sign(jwt.NewAccountClaims(PublicKey(system))), PublicKey(account), sign(daemons))
	cfg := Loopback(t.TempDir())
	cfg.Domain = "hub"
	cfg.Account = PublicKey(account)
	cfg.Accounts = filepath.Join(t.TempDir(), "nats.conf")
	must(t, os.WriteFile(cfg.Accounts, text, 0o600))
	return cfg, account
}

func TestRevocationsNeedNotFitIntoAToken(t *testing.T) {
	t.Parallel()
	cfg, account := withAccounts(t)
	s, err := Start(t.Context(), cfg, silent)
	must(t, err)
	defer func() { s.Stop() }()
	revoke := func(keys ...string) {
		must(t, s.Enforce([]api.Resource{{Revocation: &api.Revocation{Keys: keys}}}))
	}
	connect := func(user nkeys.KeyPair) error {
		issue := func() (string, error) { return jwt.NewUserClaims(PublicKey(user)).Encode(account) }
		nc, err := nats.Connect(s.NATSURL, nats.UserJWT(issue, user.Sign), nats.Timeout(startTimeout))
		nc.Close()
		return err
	}
	streams := func() nats.JetStreamContext {
		nc, err := s.Connect("", nil)
		must(t, err)
		t.Cleanup(nc.Close)
		js, err := nc.JetStream(nats.Domain(cfg.Domain), nats.MaxWait(startTimeout))
		must(t, err)
		return js
	}
	_, err = streams().AddStream(&nats.StreamConfig{Name: "kept"})
	must(t, err)
	var many []string
	for i := range jwt.MaxTokenSize / 56 {
		many = append(many, fmt.Sprintf("U%055d", i))
	}
	revoke(many...)

	for _, when := range []string{"before the restart", "after the restart"} {
		user, err := nkeys.CreateUser()
		must(t, err)
		must(t, connect(user))
		revoke(PublicKey(user))
		if err := connect(user); !errors.Is(err, nats.ErrAuthorization) {
			t.Errorf("a user that is revoked %s connects: %v", when, err)
		}
		s.Stop()
		restarted, err := Start(t.Context(), cfg, silent)
		must(t, err)
		s = restarted
		if err := connect(user); !errors.Is(err, nats.ErrAuthorization) {
			t.Errorf("a user that was revoked %s connects after the next one: %v", when, err)
		}
		_, err = streams().StreamInfo("kept")
		must(t, err)
	}
}
