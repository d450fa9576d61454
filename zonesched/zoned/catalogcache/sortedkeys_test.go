package catalogcache

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestTenantsWithSimilarNamesAndPagesStayApart(t *testing.T) {
	c, _ := newCache(t, nil)
	var all []string
	for _, tenant := range []string{"a0", "a", "a-b"} {
		for i := range 200 {
			f := function(fmt.Sprint("f", i))
			f.Tenant = tenant
			c.change([]api.Function{f}, nil, nil)
			all = append(all, f.ID())
		}
		secret := api.Resource{Kind: api.KindSecret, Tenant: tenant, Name: "s", Secret: &api.Secret{}}
		c.changeResources([]api.Resource{secret})
	}
	c.change(nil, nil, []string{"a/f7"})
	c.changeResources([]api.Resource{{Kind: api.KindSecret, Tenant: "a0", Name: "s"}})
	got := []int{
		len(c.Functions("a")), len(c.Functions("")), len(c.Functions("b")), len(c.Resources(api.KindSecret, "a")),
		len(c.Resources("", "a")), len(c.Resources(api.KindSecret, "")), len(c.Resources(api.KindToken, "a")),
	}
	if want := []int{199, 599, 0, 1, 1, 2, 0}; !slices.Equal(got, want) {
		t.Errorf("counts %v, want %v", got, want)
	}
	var paged []string
	for after, more := "", true; more; {
		page := c.page(after)
		for i := range page.Functions {
			after = page.Functions[i].ID()
			paged = append(paged, after)
		}
		more = page.More
	}
	slices.Sort(all)
	if all = slices.DeleteFunc(all, func(id string) bool { return id == "a/f7" }); !slices.Equal(paged, all) {
		t.Errorf("the pages have %d functions, want %d in order", len(paged), len(all))
	}
}
