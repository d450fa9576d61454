package setup

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// authority signs the certificates of the hub's machines, or those of one site.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// authorityYears is the validity of an authority. Replacing it needs a restart of all machines.
const authorityYears = 20

// clockSkew backdates certificates, for clocks that are behind or will be set back. One that was set to local time
// is up to 14 hours off.
const clockSkew = 24 * time.Hour

func newAuthority(name string, now time.Time) (*authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	a := &authority{key: key, cert: &x509.Certificate{
		Subject: pkix.Name{CommonName: "Rubato " + name + " authority"}, NotBefore: now.Add(-clockSkew),
		NotAfter: now.AddDate(authorityYears, 0, 0), IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, MaxPathLenZero: true,
	}}
	der, err := x509.CreateCertificate(rand.Reader, a.cert, a.cert, &key.PublicKey, key)
	if err != nil {
		return nil, err
	}
	a.cert, err = x509.ParseCertificate(der)
	return a, err
}

// issue makes a certificate for a machine. Only machines that are trusted with the whole cluster may use it as clients
// of etcd and of other servers.
func (a *authority) issue(name string, hosts []string, trusted bool, now time.Time, validity time.Duration) (
	cert, key []byte, err error) {
	pair, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	t := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-clockSkew), NotAfter: now.Add(validity),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if trusted {
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
	}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else if h != "" {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, t, a.cert, &pair.PublicKey, a.key) // with a random serial number
	if err != nil {
		return nil, nil, err
	}
	key, err = encodeKey(pair)
	return encode("CERTIFICATE", der), key, err
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return encode("PRIVATE KEY", der), err
}

// authority returns the CA of a site, or of the hub if place is empty. Each site has its own CA, which the hub does not
// trust: otherwise a machine stolen from a site could join the hub's servers. A site trusts both.
func (c *Cluster) authority(place string) (a *authority, trusted []byte, err error) {
	own := encode("CERTIFICATE", c.ca.cert.Raw)
	if place == "" {
		return c.ca, own, nil
	}
	dir := filepath.Join(c.Dir, admin)
	fileCert, fileKey := "site-"+place+".pem", "site-"+place+".key"
	cert, err := os.ReadFile(filepath.Join(dir, fileCert))
	if err == nil {
		key, kerr := os.ReadFile(filepath.Join(dir, fileKey))
		if kerr != nil {
			return nil, nil, kerr
		}
		a, err = readAuthority(cert, key)
		return a, append(cert, own...), err
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	if a, err = newAuthority("site "+place, c.now); err != nil {
		return nil, nil, err
	}
	key, err := encodeKey(a.key)
	if err != nil {
		return nil, nil, err
	}
	all, err := os.ReadFile(filepath.Join(dir, allinone.FileCA)) // for callers; the hub's is the first one
	if err != nil {
		return nil, nil, err
	}
	cert = encode("CERTIFICATE", a.cert.Raw)
	if !c.Plan.IsJoined(place) { // the gateways of a joined site have a certificate of the hub's CA
		all = append(all, cert...)
	}
	if err := c.write(admin, map[string][]byte{fileKey: key, allinone.FileCA: all}); err != nil {
		return nil, nil, err
	}
	// This file is written last, because it marks the CA as complete.
	return a, append(cert, own...), c.write(admin, map[string][]byte{fileCert: cert})
}

func readAuthority(cert, key []byte) (*authority, error) {
	c, k := decode(cert), decode(key)
	if c == nil || k == nil {
		return nil, errors.New("want two PEM files")
	}
	a := &authority{}
	var err error
	if a.cert, err = x509.ParseCertificate(c); err != nil {
		return nil, err
	}
	any, err := x509.ParsePKCS8PrivateKey(k)
	if err != nil {
		return nil, err
	}
	var ok bool
	if a.key, ok = any.(*ecdsa.PrivateKey); !ok {
		return nil, fmt.Errorf("the key is a %T: want ECDSA", any)
	}
	return a, nil
}

func decode(text []byte) []byte {
	if b, _ := pem.Decode(text); b != nil {
		return b.Bytes
	}
	return nil
}
