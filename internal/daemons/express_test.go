package daemons_test

import (
	"testing"

	"github.com/rubato-faas/rubato/internal/daemons"
)

func TestExpressIsOnWhereSlotsStandForCores(t *testing.T) {
	for _, c := range []struct {
		slots           int
		untrusted, want bool
	}{{8, false, true}, {7, false, false}, {8, true, false}} {
		cfg := daemons.DefaultNodeConfig()
		cfg.Node.Node.Slots, cfg.Node.Node.Cores, cfg.UntrustedTenants = c.slots, 8, c.untrusted
		if err := cfg.Derive(""); err != nil || cfg.Node.Node.Express != c.want {
			t.Errorf("%+v: express is %v, %v", c, cfg.Node.Node.Express, err)
		}
	}
}
