package catalog

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// A reader of version 5 knows neither routes nor private functions. It must not serve such a function, or drop them.
func TestOlderReadersGetNoRoutesAndNothingPrivate(t *testing.T) {
	public := api.Function{Extras: api.Extras{HTTP: &api.HTTP{Public: true}}}
	for reads, knows := range map[int]bool{5: false, 6: true} {
		for _, extras := range []api.Extras{{Routes: []string{"GET"}}, {EventFormat: api.EventFormat1}} {
			f := &FunctionVersions{Versions: []api.Function{{Version: 1}, {Version: 2, Extras: extras}}}
			if (f.ForReader(reads) != nil) != knows || (f.CheckWriter(reads) == nil) != knows {
				t.Errorf("version %d, %+v: gets %v, writes with %v", reads, extras, f.ForReader(reads), f.CheckWriter(reads))
			}
		}
		got := Readable(api.Published{Versions: []api.Function{public}, Controls: api.Controls{Private: true}}, reads)
		if got.Versions[0].IsPublic() != knows {
			t.Errorf("version %d gets %+v", reads, got)
		}
	}
}
