package process

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestCompiledCodeIsNotSharedAcrossLayers(t *testing.T) {
	rt, seen := &Runtime{}, map[string]bool{}
	for _, layers := range []string{"", "a", "b", "a b", "b a"} {
		fn := &api.Function{Tenant: "t", Name: "f", Artifact: "code"}
		for digest := range strings.FieldsSeq(layers) {
			fn.Layers = append(fn.Layers, api.Layer{Artifact: digest})
		}
		dir := (&box{rt: rt, fn: fn}).cache()
		if seen[dir] || !strings.HasPrefix(dir, rt.cacheDir("code")) { // Forget removes that
			t.Errorf("the layers %q have the cache %s", layers, dir)
		}
		seen[dir] = true
	}
}
