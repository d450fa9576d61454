// Package renewal lets a machine of a joined site take new certificates for its keys over the link. Its configuration
// directory is read-only, so its servers use copies in the state directory. A copy is the later one of the installed
// certificate and the last renewal for the same key. Package allinone calls it. A Store is safe for concurrent use.
package renewal

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/durable"
)

// Store has the certificates of one machine. Set its fields before the first use.
type Store struct {
	// Installed is the directory with the files Names, and CA the file of the authorities that the machine trusts.
	Installed, CA string
	Names         []string
	// Dir has the copies.
	Dir string

	mu sync.Mutex
}

// Path returns the file that servers should use for an installed one.
func (s *Store) Path(installed string) string {
	for _, name := range s.Names {
		if installed == filepath.Join(s.Installed, name) {
			return filepath.Join(s.Dir, name)
		}
	}
	return installed
}

// Sync replaces each copy by the installed certificate, unless it is a renewal of that one.
func (s *Store) Sync() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	errs := []error{os.MkdirAll(s.Dir, 0o700)}
	for _, name := range s.Names {
		installed, err := os.ReadFile(filepath.Join(s.Installed, name))
		if err == nil {
			_, err = parse(installed) // it may be in the middle of a copy
		}
		copied, _ := os.ReadFile(filepath.Join(s.Dir, name)) // a missing one is written
		if err == nil && !bytes.Equal(copied, installed) && checkRenews(copied, installed) != nil {
			err = durable.Write(filepath.Join(s.Dir, name), installed)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Exchange stores renewed certificates if all of them are acceptable, and returns those in use.
func (s *Store) Exchange(renewed api.Certificates) (api.Certificates, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	current := api.Certificates{}
	for _, name := range s.Names {
		text, err := os.ReadFile(filepath.Join(s.Dir, name))
		if err != nil {
			return nil, err
		}
		current[name] = string(text)
	}
	names := slices.Sorted(maps.Keys(renewed))
	for _, name := range names {
		if err := s.check([]byte(renewed[name]), []byte(current[name])); err != nil {
			return nil, fmt.Errorf("%w: certificate %.40q: %w", api.ErrInvalid, name, err)
		}
	}
	for _, name := range names {
		if err := durable.Write(filepath.Join(s.Dir, name), []byte(renewed[name])); err != nil {
			return nil, err
		}
		current[name] = renewed[name]
	}
	return current, nil
}

// check does not use this machine's clock, which may be wrong.
func (s *Store) check(text, current []byte) error {
	next, err := parse(text)
	if err != nil {
		return err
	}
	if bytes.Equal(text, current) { // a retry
		return nil
	}
	if err := checkRenews(text, current); err != nil {
		return err
	}
	authorities, err := os.ReadFile(s.CA)
	if err != nil {
		return err
	}
	opts := x509.VerifyOptions{Roots: x509.NewCertPool(), CurrentTime: next.NotBefore}
	opts.Roots.AppendCertsFromPEM(authorities)
	_, err = next.Verify(opts)
	return err
}

// checkRenews fails unless a certificate differs from another only in its later expiry.
func checkRenews(text, before []byte) error {
	next, err := parse(text)
	old, oldErr := parse(before)
	switch {
	case err != nil:
		return err
	case oldErr != nil:
		return errors.New("this machine has no such certificate")
	case !bytes.Equal(next.RawSubjectPublicKeyInfo, old.RawSubjectPublicKeyInfo):
		return errors.New("it is for another key")
	case !bytes.Equal(next.RawIssuer, old.RawIssuer), !slices.Equal(next.ExtKeyUsage, old.ExtKeyUsage):
		return errors.New("it has another issuer or purpose")
	case !bytes.Equal(next.RawSubject, old.RawSubject), !slices.Equal(next.DNSNames, old.DNSNames),
		!slices.EqualFunc(next.IPAddresses, old.IPAddresses, net.IP.Equal):
		return errors.New("it has other names")
	case !next.NotAfter.After(old.NotAfter):
		return errors.New("it does not expire later than the present one")
	}
	return nil
}

func parse(text []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, errors.New("want a certificate in PEM format")
	}
	return x509.ParseCertificate(block.Bytes)
}
