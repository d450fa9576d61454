package zoned

import (
	"errors"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
)

// A coordinator of the second release cannot decode the deployment of a web server. The error says what to upgrade.
func TestDeployNamesAnOlderCoordinator(t *testing.T) {
	b := newBed(t)
	lead := b.scheduler("a", nil)
	b.quiet()
	_, err := b.bus.Subscribe(wire.SubjectControl, "", func(m *messaging.Msg) {
		b.send(b.bus, m.Reply, &wire.Reply{
			Code: api.CodeInvalid, Message: "catalog decode command: invalid: version 3: this release reads 1-2",
		})
	})
	b.must(err)
	f := b.fn
	f.Version, f.Web = 0, &api.Web{}
	_, err = lead.Catalog.Deployer().Deploy(b.ctx, f, "id")
	if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "Upgrade all coordinators") {
		t.Errorf("got %v", err)
	}
}
