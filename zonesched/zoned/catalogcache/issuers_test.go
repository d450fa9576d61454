package catalogcache

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestIssuersAreFoundByURLAndAudience(t *testing.T) {
	c, _ := newCache(t, nil)
	const url = "https://idp.example"
	for i, step := range []struct {
		name   string
		issuer *api.Issuer
		x, y   string // the issuers of these audiences
	}{
		{"b", &api.Issuer{URL: url, Audience: "x"}, "b", ""},
		{"b", &api.Issuer{URL: url, Audience: "x"}, "b", ""},
		{"a", &api.Issuer{URL: url, Audience: "x"}, "a", ""},
		{"a", &api.Issuer{URL: url, Audience: "y"}, "b", "a"},
		{"b", &api.Issuer{URL: url, Audience: "x", RemovedMs: 1}, "", "a"},
		{"a", nil, "", ""},
	} {
		c.changeResources([]api.Resource{{Kind: api.KindIssuer, Name: step.name, Issuer: step.issuer}})
		for audience, want := range map[string]string{"x": step.x, "y": step.y} {
			got := c.Issuer(url, audience)
			if (got == nil) != (want == "") ||
				got != nil && (got.Name != want || want == step.name && got.Issuer != step.issuer) {
				t.Errorf("step %d, audience %s: got %+v, want %q", i, audience, got, want)
			}
		}
	}
}
