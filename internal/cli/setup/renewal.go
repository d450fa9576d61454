package setup

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// MachinesAt returns the machines and pools of a site, in order.
func (p *Plan) MachinesAt(site string) []string {
	return slices.DeleteFunc(p.names(), func(name string) bool { return p.place(name) != site })
}

// Extend signs the certificates that a machine of a joined site has sent again, with a later expiry. The site is not
// trusted, so each must be one that this cluster has issued to that machine, for names that it still has.
func (c *Cluster) Extend(machine string, present api.Certificates) (api.Certificates, error) {
	site := c.Plan.place(machine)
	siteCA, _, err := c.authority(site)
	if err != nil {
		return nil, err
	}
	issuers := map[string]*authority{allinone.FileCert: siteCA, allinone.FileGatewayCert: c.ca}
	renewed := api.Certificates{}
	for _, file := range slices.Sorted(maps.Keys(present)) {
		ca := issuers[file]
		cert, err := x509.ParseCertificate(decode([]byte(present[file])))
		if err != nil || ca == nil || cert.CheckSignatureFrom(ca.cert) != nil {
			return nil, fmt.Errorf("%w: this cluster has not issued its %.40q", api.ErrDenied, file)
		}
		if cert.Subject.CommonName != machine || ca == c.ca && !c.isOfGateway(machine, cert) {
			return nil, fmt.Errorf(`%w: its %s has other names than the cluster's directory: use "rubato site join"`,
				api.ErrDenied, file)
		}
		cert.SerialNumber = nil // a random one
		cert.NotAfter = c.now.Add(c.validity)
		der, err := x509.CreateCertificate(rand.Reader, cert, ca.cert, cert.PublicKey, ca.key)
		if err != nil {
			return nil, err
		}
		renewed[file] = string(encode("CERTIFICATE", der))
	}
	return renewed, nil
}

// isOfGateway reports whether a certificate of the hub's CA allows no more than confine would issue now.
func (c *Cluster) isOfGateway(machine string, cert *x509.Certificate) bool {
	allowed := append([]string{c.Plan.Machines[machine].Address}, c.Plan.hostsOf(c.Plan.place(machine))...)
	names := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	onlyServes := slices.Equal(cert.ExtKeyUsage, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth})
	return onlyServes && !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(allowed, name) })
}

// KeepRenewed stores delivered certificates in the machine's directory and the join file, for the site's next disk. It
// leaves those alone for which "rubato init renew" has made another key.
func (c *Cluster) KeepRenewed(machine string, renewed api.Certificates) error {
	files := map[string][]byte{}
	for file, text := range renewed {
		stored, _ := os.ReadFile(c.path(machine, file)) // a missing one has no key
		old, oldErr := x509.ParseCertificate(decode(stored))
		next, err := x509.ParseCertificate(decode([]byte(text)))
		if oldErr == nil && err == nil && slices.Equal(old.RawSubjectPublicKeyInfo, next.RawSubjectPublicKeyInfo) {
			files[file] = []byte(text)
		}
	}
	if len(files) == 0 {
		return nil
	}
	if err := c.write(c.Plan.directory(machine), files); err != nil {
		return err
	}
	return c.Pack(c.Plan.place(machine))
}
