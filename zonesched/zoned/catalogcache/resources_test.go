package catalogcache

import (
	"fmt"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func largeSecrets(n int) (out []api.Resource) {
	for i := range n {
		out = append(out, api.Resource{
			Kind: api.KindSecret, Tenant: "t", Name: fmt.Sprint("s", i),
			Secret: &api.Secret{Ciphertext: make([]byte, api.MaxSecretBytes)},
		})
	}
	return out
}

func TestResourcesStayUntilTheCoordinatorLacksThem(t *testing.T) {
	old, _ := newCache(t, nil)
	secrets := largeSecrets(2)
	old.changeResources(secrets)
	save(old)
	c := New(old.cfg, old.deps)
	if err := c.Load(); err != nil || len(c.Resources(api.KindSecret, "t")) != 2 {
		t.Fatalf("the file has %d secrets: %v", len(c.Resources("", "")), err)
	}
	ch := &wire.CatalogChanges{Functions: []api.Function{function("f")}, Resources: secrets[:1:1]}
	c.confirm(ch)
	c.changeResources(ch.Resources)
	if left := c.Resources("", ""); len(left) != 1 || left[0].Name != "s0" {
		t.Errorf("%d secrets are left, want s0", len(left))
	}
}

func TestPeersGetResourcesInPages(t *testing.T) {
	c, _ := newCache(t, nil)
	c.changeResources(largeSecrets(60))
	got := 0
	for after, more := "", true; more; {
		ch := c.page(resourceCursor + after)
		if b, err := wire.Encode(ch); err != nil || len(b) > maxPageBytes {
			t.Fatalf("a page of %d bytes: %v", len(b), err)
		}
		got, after, more = got+len(ch.Resources), ch.Resources[len(ch.Resources)-1].Key(), ch.More
	}
	if got != 60 {
		t.Errorf("got %d of 60 secrets", got)
	}
}
