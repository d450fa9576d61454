package setup

import (
	"crypto/rand"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/daemons/renewal"
)

func TestRenewalTrustsNeitherSide(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	plan, err := NewPlan([]Named{{Name: "a", Address: "10.0.0.1"}}, nil, nil)
	check(err)
	c, err := Create(t.TempDir(), plan, time.Now(), time.Hour)
	check(err)
	c.Register = func(api.Site) error { return nil }
	check(c.Join("shop", "main"))
	check(c.Add("shop", []Named{{Name: "till", Address: "10.1.0.1"}}, Pools{}))
	const file = allinone.FileGatewayCert
	store := &renewal.Store{
		Installed: filepath.Join(c.Dir, "till"), CA: c.path("till", allinone.FileCA), Names: []string{file}, Dir: t.TempDir(),
	}
	check(store.Sync())
	present, err := store.Exchange(nil)
	check(err)
	c.validity = 48 * time.Hour

	ofHub, err := os.ReadFile(c.path("a", allinone.FileCert))
	check(err)
	if _, err := c.Extend("till", api.Certificates{file: string(ofHub)}); !errors.Is(err, api.ErrDenied) {
		t.Errorf("the site got the hub's certificate renewed: %v", err)
	}

	forger, err := newAuthority("forger", c.now)
	check(err)
	forger.cert.RawSubject = c.ca.cert.RawSubject
	for want, change := range map[string]func(*x509.Certificate) *authority{
		"unknown authority": func(*x509.Certificate) *authority { return forger },
		"another key":       func(x *x509.Certificate) *authority { x.PublicKey = forger.cert.PublicKey; return c.ca },
		"other names":       func(x *x509.Certificate) *authority { x.IPAddresses = nil; return c.ca },
		"expire later":      func(x *x509.Certificate) *authority { x.NotAfter = c.now; return c.ca },
	} {
		cert, err := x509.ParseCertificate(decode([]byte(present[file])))
		check(err)
		cert.NotAfter = c.now.Add(c.validity)
		ca := change(cert)
		der, err := x509.CreateCertificate(rand.Reader, cert, ca.cert, cert.PublicKey, ca.key)
		check(err)
		_, err = store.Exchange(api.Certificates{file: string(encode("CERTIFICATE", der))})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}

	renewed, err := c.Extend("till", present)
	check(err)
	_, err = store.Exchange(renewed)
	check(errors.Join(err, store.Sync()))
	if now, _ := store.Exchange(nil); now[file] != renewed[file] {
		t.Error("the installed certificate has replaced its renewal")
	}
	check(errors.Join(c.Renew(), store.Sync()))
	if now, _ := store.Exchange(nil); now[file] == renewed[file] {
		t.Error("the renewal has outlived its key")
	}
}
