//go:build compat

package terraform

import (
	"strings"
	"testing"
)

func TestCompatRegions(t *testing.T) {
	t.Parallel()
	w := open(t, "")
	s := w.settings("true", "-var", `regions=["eu"]`,
		"-var", `zones={control = {tier = "core", region = "r"}, eu = {tier = "core", region = "eu", site = "eu"}}`,
		"-var", `machines={
			h = {zone = "control", address = "127.0.0.1", server = true, roles = ["scheduler"]}
			a = {zone = "eu", address = "127.0.0.2", server = true}
		}`)
	if out, err := w.shell(`"$RUBATO" init ` + s.Init.Value); err != nil || len(s.InitSites.Value) > 0 {
		t.Fatalf("rubato init %s, then %v: %v\n%s", s.Init.Value, s.InitSites.Value, err, out)
	}
	for name, role := range map[string]string{"h": "control", "a": "region"} {
		out, err := w.boot(s.Machines.Value[name].CloudInit)
		if err != nil || !strings.Contains(out, "site_role: "+role) || !strings.Contains(out, "\nhub.key\n") {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
}
