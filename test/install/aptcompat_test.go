//go:build compat

package install

import "testing"

// A shop that got a whole keyring stops trusting the stranger, and keeps its key file through later upgrades.
func TestCompatShopsGetANewKeyFileAsDocumented(t *testing.T) {
	for name, subkey := range map[string]string{"primary": "", "subkey": "gpg --quick-add-key $KEY ed25519 sign 2y"} {
		t.Run(name, func(t *testing.T) {
			withApt(t, `
mkdir -p /run/{upper,work} empty/usr/share; package 1
mount -t overlay none -o lowerdir=/usr/share,upperdir=/run/upper,workdir=/run/work /usr/share
gpg --quick-generate-key operator ed25519 sign 2y; KEY=$(fingerprint operator)
`+subkey+`
gpg --export >/etc/apt/keyrings/rubato.gpg
KEY=stranger bash -ec "$PUBLISH"; update
bash -ec "$REPLACE"; test ! -e rubato_1+key* # KEY has not signed the repository
bash -ec "$PUBLISH"
bash -ec "$REPLACE"; bash -ec "$PUBLISH"; has 1+key
package 2; bash -ec "$PUBLISH"; has 2
trusts_one_key_forever
package 3; KEY=stranger bash -ec "$PUBLISH"
update 2>&1 | grep 'is not signed'
bash -ec "$PUBLISH"; has 3
`)
		})
	}
}
