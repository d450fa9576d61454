package manifest

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/setting"
)

func TestConversionKeepsEveryFlag(t *testing.T) {
	var p setting.Patch
	for _, s := range setting.Versioned {
		if s.Help != "" && p.Parse(s.Key, "1") != nil && p.Parse(s.Key, "1s") != nil {
			t.Fatalf("no value for --%s", s.Key)
		}
	}
	f := p.Apply(api.Function{
		Tenant: "t", Name: "f", Version: 1, Runtime: api.RuntimeWasm, Artifact: "a", ArtifactBytes: 1,
		Env: map[string]string{"A": "b"}, Needs: api.Labels{Arch: "arm64"},
		Tags: map[string]string{"c": "d"},
	})
	if diff := cmp.Diff(&f, Stored(new(Spec(&f)))); diff != "" {
		t.Errorf("(-before +after):\n%s", diff)
	}
}
