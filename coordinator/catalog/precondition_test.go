package catalog

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// A replica of 0.6.0 would reject such an entry while the others apply it.
func TestConditionalDeletionsNeedVersion7(t *testing.T) {
	for kind, want := range map[Kind]int{PutFunction: 6, PutAlias: 6, DeleteFunction: 7, DeleteAlias: 7} {
		cmd := Command{Kind: kind, Name: "f", If: &api.Precondition{}}
		if got := cmd.Version(); got != want {
			t.Errorf("%v: version %d, want %d", kind, got, want)
		}
	}
}
