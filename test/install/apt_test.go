//go:build integration

package install

import (
	"os"
	"os/exec"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/doctest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// The guide's repository upgrades a shop only through its own suite. The packages are empty, and apt works on private
// copies of its directories.
func TestIntegrationUnattendedUpgradesAsDocumented(t *testing.T) {
	own := namespaces(t)
	t.Parallel()
	for _, program := range []string{"unattended-upgrade", "apt-ftparchive", "gpg"} {
		if _, err := exec.LookPath(program); err != nil {
			needtest.Lacks(t, err)
		}
	}
	const script = `
for dir in /etc/apt /etc/systemd /var/lib/apt /var/lib/dpkg /var/cache/apt /var/log /run; do
	mount -t tmpfs none $dir
done
mkdir -p /etc/apt/{keyrings,sources.list.d,apt.conf.d} /var/lib/dpkg/{info,updates} /var/log/apt /run/lock
touch /var/lib/dpkg/status
gpg --batch --passphrase '' --quick-generate-key packages@example.com ed25519
package() {
	mkdir -p empty/DEBIAN; rm -f rubato_*.deb
	printf 'Package: rubato\nVersion: %s\nArchitecture: all\nMaintainer: none\nDescription: empty\n' $1 \
		>empty/DEBIAN/control
	dpkg-deb --build empty .
}
has() { apt-get update && unattended-upgrade && test "$(dpkg-query -Wf '${Version}' rubato)" = $1; }
package 1; dpkg -i rubato_*.deb
SUITE=rest bash -ec "$PUBLISH"
cp repo/rubato.gpg /etc/apt/keyrings
SUITE=rest URL=copy:$PWD/repo bash -ec "$SHOP"
package 2
SUITE=first bash -ec "$PUBLISH"; has 1
SUITE=rest bash -ec "$PUBLISH"; rm -r /var/lib/apt/lists; has 2
`
	const section = "upgrade-shops-that-nobody-can-reach-"
	blocks := doctest.Blocks(t, "../../docs/guides/edge.md")
	cmd := exec.CommandContext(t.Context(), "unshare", append(own, "--mount", "bash", "-exc", script)...)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "GNUPGHOME="+t.TempDir(), "PUBLISH="+blocks[section+"1"], "SHOP="+blocks[section+"2"])
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
