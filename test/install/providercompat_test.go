//go:build compat

package install

import (
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// docs/guides/providers.md works as written, with Debian's gVisor.
func TestCompatProviderGuide(t *testing.T) {
	providerGuide(t, "", progtest.Generated(t, "runsc", "apt-get download runsc; dpkg-deb -x runsc_*.deb .")+"/usr/bin")
}
