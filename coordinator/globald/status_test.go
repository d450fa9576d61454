package globald

import (
	"fmt"
	"maps"
	"testing"

	"github.com/rubato-faas/rubato/coordinator/catalog"
)

func TestPartsHaveEachTenantOnce(t *testing.T) {
	all, sum := map[string]catalog.Usage{}, 0
	for i := range 800 {
		all[fmt.Sprint("customer-", i)] = catalog.Usage{}
	}
	for part := range 8 {
		n := len(partOfTenants(maps.Clone(all), fmt.Sprint(part, "/8")))
		if sum += n; n > 200 {
			t.Errorf("part %d has %d tenants", part, n)
		}
	}
	if whole := len(partOfTenants(all, "")); sum != 800 || whole != 800 {
		t.Errorf("the parts have %d tenants, and the whole has %d", sum, whole)
	}
}
