package manage

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

// What calls use is the highest of all zones. A zone that does not answer, or whose leader does not know the question, is
// named, since calls may have used more there.
func TestUseOfAllZones(t *testing.T) {
	d := newFixture(t, "on")
	f, _ := d.z.Function("acme/f")
	f.MemoryMB = 1024
	d.z.Put(f)
	zones := map[string]string{
		"test": `{"calls":900,"held_mb":20,"peak_mb":31,"core_permille":40}`,
		"far":  `{"calls":100,"held_mb":10,"peak_mb":99}`,
	}
	d.spread(zones)
	ask := func(name, token string, status int, want string) {
		t.Helper()
		d.want(d.do("GET", "/v1/functions/"+name+"/use", token, ""), status, want)
	}
	ask("f", acmeToken, 200, `{"calls":1000,"held_mb":20,"peak_mb":99,"core_permille":40,"advised_mb":256}`)
	ask("f", otherToken, 404, "no function")
	delete(zones, "far")
	ask("f", acmeToken, 200, `"peak_mb":31,"core_permille":40,"silent_zones":["far"]}`)
}

func TestOfflineSiteReportsWhatItHas(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "off")
	d.admin = admintest.New("test", func(to, kind, _ string) (string, error) {
		if to == "coordinator" {
			return "", api.ErrUnavailable
		}
		return map[string]string{
			"use": `{"calls":7}`, "routes": `[]`, "nodes": `[{"zone":"test","labels":{"arch":"arm64"}}]`,
		}[kind], nil
	})
	d.rewire(t)
	for path, own := range map[string]string{
		"functions/f/use": `"calls":7`, "functions/f/routes": `"routes"`, "platforms": "arm64",
	} {
		w := d.do("GET", "/v1/"+path, "", "")
		d.want(w, 200, own)
		d.want(w, 200, `["coordinator"]`)
	}
}
