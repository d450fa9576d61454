package setup

import (
	"crypto/x509"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

func wantOnlyNodeFiles(t *testing.T, c *Cluster, name string) {
	t.Helper()
	entries, err := os.ReadDir(c.path(name, ""))
	must(t, err)
	var files []string
	for _, e := range entries {
		files = append(files, e.Name())
	}
	if !slices.Equal(files, []string{allinone.FileCA, allinone.FileCert, allinone.FileKey, allinone.FileNode, fileSite}) {
		t.Errorf("%s has %v", name, files)
	}
	text, err := os.ReadFile(c.path(name, allinone.FileCert))
	must(t, err)
	cert, err := x509.ParseCertificate(decode(text))
	must(t, err)
	if slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageClientAuth) || cert.VerifyHostname("rb.example") == nil {
		t.Errorf("the certificate of %s is for %v and %v", name, cert.ExtKeyUsage, cert.DNSNames)
	}
	if urls := c.clientSetting("RUBATO_SERVER"); strings.Contains(urls, c.Plan.Machines[name].Address) {
		t.Errorf("clients send their token to %s: %s", name, urls)
	}
}

func TestNodeOnlyMachinesGetNoOtherCredentials(t *testing.T) {
	p, err := NewPlan(machines(t, "first:node=10.0.0.1", "a:scheduler=10.0.0.2", "b=10.0.0.3"), nil, []string{"rb.example"})
	must(t, err)
	c, err := Create(t.TempDir(), p, time.Now(), time.Hour)
	must(t, err)
	must(t, c.Add("", machines(t, "added:node=10.0.0.4", "farm/edited=10.0.0.5", "farm/z=10.0.0.6"), Pools{}))
	must(t, c.Add("shop", machines(t, "remote:node=10.1.0.1", "till=10.1.0.2"), Pools{}))
	for _, name := range []string{"first", "added", "remote"} {
		wantOnlyNodeFiles(t, c, name)
	}

	must(t, os.WriteFile(c.path("edited", fileSite), []byte("roles: [node]\n"), 0o600))
	must(t, c.Renew())
	wantOnlyNodeFiles(t, c, "edited")
	if got := c.Demoted(); !slices.Equal(got, []string{"edited"}) {
		t.Errorf("demoted: %v", got)
	}
	must(t, c.Move("farm", "farm"))
	wantOnlyNodeFiles(t, c, "edited")
}
