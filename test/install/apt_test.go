//go:build integration

package install

import (
	"os"
	"os/exec"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/doctest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// aptPrelude gives apt private copies of its directories, installs an empty package, and puts a stranger's key first
// in the operator's keyring.
const aptPrelude = `
for dir in /etc/apt /etc/systemd /var/lib/apt /var/lib/dpkg /var/cache/apt /var/log /run; do
	mount -t tmpfs none $dir
done
mkdir -p /etc/apt/{keyrings,sources.list.d,apt.conf.d} /var/lib/dpkg/{info,updates} /var/log/apt /run/lock
touch /var/lib/dpkg/status
printf 'batch\npassphrase-file /dev/null\npinentry-mode loopback\n' >$GNUPGHOME/gpg.conf
package() {
	mkdir -p empty/DEBIAN; rm -f rubato_*.deb
	printf 'Package: rubato\nVersion: %s\nArchitecture: all\nMaintainer: none\nDescription: empty\n' $1 \
		>empty/DEBIAN/control
	echo '#!/bin/sh' >empty/DEBIAN/postinst; chmod 755 empty/DEBIAN/postinst
	dpkg-deb --build empty .
}
update() { rm -rf /var/lib/apt/lists; apt-get update; }
has() { update; unattended-upgrade; test "$(dpkg-query -Wf '${Version}' rubato)" = $1; }
fingerprint() { gpg --list-keys --with-colons "$1" | grep -m1 ^fpr | cut -d: -f10; }
trusts_one_key_forever() {
	gpg --show-keys --with-colons /etc/apt/keyrings/rubato.gpg >keys
	test "$(grep -c ^pub keys)" = 1
	test -z "$(grep '^[ps]ub' keys | cut -d: -f7)"
}
export KEY SUITE=rest URL=copy:$PWD/repo
gpg --quick-generate-key stranger ed25519
package 1; dpkg -i rubato_*.deb
bash -ec "$SHOP"
`

// withApt runs a script after aptPrelude, with the guide's commands in variables.
func withApt(t *testing.T, script string) {
	own := namespaces(t)
	t.Parallel()
	needtest.Programs(t, "unattended-upgrade", "apt-ftparchive", "gpg")
	const section = "upgrade-shops-that-nobody-can-reach-"
	blocks := doctest.Blocks(t, "../../docs/guides/fleet.md")
	replace := doctest.Blocks(t, "../../docs/guides/upgrades.md")["security-actions-1"]
	cmd := exec.CommandContext(t.Context(), "unshare", append(own, "--mount", "bash", "-exc", aptPrelude+script)...)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "GNUPGHOME="+t.TempDir(), "CREATE="+blocks[section+"1"],
		"PUBLISH="+blocks[section+"2"], "SHOP="+blocks[section+"3"], "REPLACE="+replace)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// The guide's repository upgrades a shop only through its own suite.
func TestIntegrationUnattendedUpgradesAsDocumented(t *testing.T) {
	withApt(t, `
bash -ec "$CREATE"; KEY=$(fingerprint Rubato)
bash -ec "$PUBLISH"
cp repo/rubato.gpg /etc/apt/keyrings
trusts_one_key_forever
package 2
SUITE=first bash -ec "$PUBLISH"; has 1
bash -ec "$PUBLISH"; has 2
`)
}
