package backup

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestOnlyRevokedTokensThatNobodyAcceptsComeLate(t *testing.T) {
	active := api.Resource{Kind: api.KindToken, Tenant: "t", Name: "id", Token: &api.Token{}}
	revoked := active.Clone()
	revoked.Token.RevokedMs = 1
	key := active.Key()
	for name, c := range map[string]struct {
		in   accessSources
		late bool
	}{
		"only in the backup": {accessSources{saved: savedResources{key: revoked}}, true},
		"revoked in the zones": {
			accessSources{saved: savedResources{key: active}, zones: savedResources{key: revoked}}, true,
		},
		"active in the zones": {
			accessSources{saved: savedResources{key: revoked}, zones: savedResources{key: active}}, false,
		},
		"active in the cluster": {
			accessSources{saved: savedResources{key: revoked}, cluster: savedResources{key: active}}, false,
		},
		"not revoked": {accessSources{saved: savedResources{key: active}}, false},
	} {
		if p := planAccess(&c.in); len(p.write) != 1 || p.late[key] != c.late {
			t.Errorf("%s: writes %v, late: %v", name, p.write, p.late[key])
		}
	}
}
