package gateway

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestAPrivateFunctionHasNoPublicVersion(t *testing.T) {
	d := newFixture(t, "on")
	d.publish(api.HTTP{})
	for _, c := range []struct {
		private bool
		status  int
	}{{true, 401}, {false, 200}} {
		d.z.Versions = map[string]api.Published{"acme/open": {
			Versions: []api.Function{d.z.Deployed["acme/open"]}, Aliases: []api.Alias{{Name: "live", Version: 1}},
			Controls: api.Controls{Private: c.private},
		}}
		for _, name := range []string{"open", "open:1", "open:live"} {
			d.want(d.do("POST", "/function/"+name+".acme", "", ""), c.status, "")
			d.want(d.do("POST", "/function/"+name+".acme", acmeToken, ""), 200, "")
		}
	}
}

func TestOnlyADeploymentThatClosesAFunctionClosesItsAliases(t *testing.T) {
	for status, named := range map[int][]string{200: nil, 401: {api.NamedCloses}} {
		d := newFixture(t, "on")
		d.publish(api.HTTP{})
		d.z.Versions = map[string]api.Published{"acme/open": {
			Versions: []api.Function{d.z.Deployed["acme/open"]}, Aliases: []api.Alias{{Name: "live", Version: 1}},
		}}
		d.z.Put(api.Function{Tenant: "acme", Name: "open", Version: 2, Named: named})
		for _, name := range []string{"open:1", "open:live"} {
			d.want(d.do("POST", "/function/"+name+".acme", "", ""), status, "")
		}
	}
}
