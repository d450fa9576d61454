package backup

import (
	"testing"

	"github.com/rubato-faas/rubato/internal/objectstore"
)

func TestWhichObjectsNeedOverwrite(t *testing.T) {
	t.Parallel()
	hub, shop := &site{}, &site{name: "shop"}
	for name, c := range map[string]struct {
		at          *site
		key, digest string
		conflicts   int
	}{
		"new at a site":      {shop, "t/t/o/new", "b", 0},
		"same at a site":     {shop, "t/t/o/saved", "a", 0},
		"changed at a site":  {shop, "t/t/o/saved", "b", 1},
		"new at the hub":     {hub, "t/t/o/new", "b", 1},
		"changed at the hub": {hub, "t/t/o/saved", "b", 1},
	} {
		ix := &index{Entries: []entry{{Kind: kindObject, Site: c.at.name, Key: "t/t/o/saved", Digest: "a"}}}
		existing := map[*site][]objectstore.Info{c.at: {{Key: c.key, Digest: c.digest}}}
		plan := restorePlan{objects: map[*entry]bool{}}
		err := plan.compareObjects(t.Context(), sites{hub, shop}, ix, existing)
		if err != nil || len(plan.others) != c.conflicts {
			t.Errorf("%s: conflicts %v, error %v", name, plan.others, err)
		}
	}
}
