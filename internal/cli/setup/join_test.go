package setup

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func joinedCluster(t *testing.T) *Cluster {
	plan, err := NewPlan(machines(t, "a=10.0.0.1", "b=10.0.0.2", "c=10.0.0.3", "w:node=10.0.0.4"), nil, nil)
	must(t, err)
	c, err := Create(t.TempDir(), plan, time.Now(), time.Hour)
	must(t, err)
	c.Register = func(api.Site) error { return nil }
	must(t, errors.Join(c.Join("shop", "acme"), c.Add("shop", machines(t, "till=10.1.0.1"), Pools{}), c.Pack("shop")))
	return c
}

func TestJoinFileHasNoKeyOfTheCluster(t *testing.T) {
	c := joinedCluster(t)
	text, err := os.ReadFile(c.JoinFile("shop"))
	must(t, err)
	for _, file := range []string{fileCAKey, fileAccount, "site-shop.key", "secrets.key", "hub.key", "tokens.yaml",
		"nats.conf"} {
		secret, err := os.ReadFile(filepath.Join(c.Dir, admin, file))
		must(t, err)
		parts := regexp.MustCompile(`[\w+/]{32,}`).FindAll(secret, -1)
		if bytes.Contains(text, parts[len(parts)-1]) {
			t.Errorf("it has a part of %s", file)
		}
	}
	dir := t.TempDir()
	for _, variant := range [][]byte{text, append([]byte("\ufeff"),
		bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))...)} {
		_, err = Unpack(variant, "", dir)
		must(t, err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "gateway.pem"), filepath.Join(dir, "gateway.key"))
	must(t, err)
	must(t, pair.Leaf.CheckSignatureFrom(c.ca.cert))
	if slices.Contains(pair.Leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth) ||
		pair.Leaf.VerifyHostname("localhost") == nil {
		t.Error("the gateway's certificate is good for more than the gateway")
	}
	_, truncated := Unpack(text[:len(text)-40], "", dir)
	_, occupied := Unpack(text, "", filepath.Join(c.Dir, "a"))
	if !errors.Is(truncated, api.ErrInvalid) || !errors.Is(occupied, api.ErrInvalid) {
		t.Errorf("truncated: %v; over another machine: %v", truncated, occupied)
	}
	must(t, errors.Join(c.Join("kiosk", "acme"), c.Add("kiosk", machines(t, "k=10.2.0.1"), Pools{})))
	if len(c.Changed) > 0 {
		t.Errorf("the second site restarts %v", c.Changed)
	}
}

func TestLockoutsKeepAQuorum(t *testing.T) {
	c := joinedCluster(t)
	running := []api.Machine{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	if _, err := c.LockOutMachine("a", running[:2]); err == nil {
		t.Error("a is locked out while c is down")
	}
	server, err := c.LockOutMachine("a", running)
	must(t, errors.Join(err, c.Revoked(server)))
	node, err := c.LockOutMachine("w", running)
	must(t, err)
	if len(server.Exposed) != 3 || len(server.Limits) != 1 || len(node.Exposed)+len(node.Limits) != 0 {
		t.Errorf("server %+v, node %+v", server, node)
	}
	if _, err := c.LockOutMachine("b", running); err == nil {
		t.Error("b is locked out after a")
	}
	must(t, c.Renew())
	renewed := &api.Credentials{IssuedMs: time.Now().UnixMilli()}
	running[0].Credentials = renewed
	if _, err := c.LockOutEarlier(running); err == nil {
		t.Error("earlier users are locked out while b and c have them")
	}
	running[1].Credentials = renewed
	if l, err := c.LockOutEarlier(running); err != nil || !slices.Equal(l.Machines, []string{"c", "w"}) {
		t.Errorf("%+v: %v", l, err)
	}
	site, err := c.LockOutSite("shop")
	must(t, errors.Join(err, c.Revoked(site), c.Renew()))
	if err := c.Add("shop", machines(t, "till=10.1.0.1"), Pools{}); err == nil {
		t.Error("a revoked name is used again")
	}
	if got := c.Avoiding("https://10.0.0.1:7070", "a"); got != "https://10.0.0.2:7070,https://10.0.0.3:7070" {
		t.Errorf("the token goes to %s", got)
	}
}
