package globald

import (
	"fmt"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/keyring"
)

// verify returns nil if c was signed with the hub key. Otherwise any scheduler may have sent it, also one at an edge
// site, and the error says what to do. It reads the key file, so a new key needs no restart.
func (s *catalogService) verify(c *wire.Control) error {
	const fix = `: run "rubato init renew" and copy the files, or set hub_key_file; "rubato doctor" compares the keys`
	if len(c.Signature) == 0 {
		return fmt.Errorf("%w: the change is not signed: its sender needs the cluster's %s", api.ErrInvalid,
			keyring.HubFile)
	}
	switch key, err := s.self.hubKey.Reload(); {
	case key.Verify(c.Signed(), c.Signature):
		return nil
	case err != nil:
		return fmt.Errorf(`%w: coordinator %s cannot read its hub key. "rubato doctor" says why`, api.ErrInvalid, s.self.id)
	case key.Empty():
		return fmt.Errorf("%w: coordinator %s has no hub key%s", api.ErrInvalid, s.self.id, fix)
	}
	return fmt.Errorf("%w: coordinator %s has a different hub key than the sender%s", api.ErrInvalid, s.self.id, fix)
}

// checkHubKey adds the state of the key file to a health check.
func (r *replica) checkHubKey(c *wire.HealthCheck) {
	key, err := r.hubKey.Reload()
	if c.HubKeys = key.IDs(); err != nil {
		c.HubKeyError = err.Error()
	}
}
