package globald

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/coordinator/catalog"
)

func TestNearlyFullCatalogIsReported(t *testing.T) {
	got := capacityRemarks(catalog.Usage{Names: 26_000, Versions: 78_000, Bytes: 40 << 20}, catalog.New().Limits(), false)
	if len(got) != 1 || !strings.Contains(got[0].Problem, "78000 of 100000 function versions") {
		t.Errorf("%+v", got)
	}
}
