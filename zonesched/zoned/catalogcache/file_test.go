package catalogcache

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestFileIsWrittenOnlyForItsContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		writes, write := make(chan struct{}, 100), s.file.write
		failures := make(chan error, 1)
		s.file.write = func(path string, b func(io.Writer) error) error {
			if len(failures) > 0 {
				return <-failures
			}
			writes <- struct{}{}
			return write(path, b)
		}
		must(t, s.Load())
		s.Start()
		s.deploy(s.version("f", 1, small))
		schedule := api.Resource{Kind: api.KindSchedule, Tenant: "t", Name: "s"}
		for i, c := range []struct {
			change wire.CatalogChanges
			fails  bool
			writes int
		}{
			{change: wire.CatalogChanges{}}, // of another tenant
			{change: wire.CatalogChanges{SharesRev: 3}},
			{change: wire.CatalogChanges{PolicyRev: 4, Policy: map[string]string{"k": "v"}}, writes: 1},
			{change: wire.CatalogChanges{PolicyRev: 5, Policy: map[string]string{"k": "v"}}}, // of another zone
			{change: wire.CatalogChanges{Resources: []api.Resource{schedule}}, writes: 1},
			{change: wire.CatalogChanges{Deleted: []string{"t/f"}}, fails: true, writes: 1},
		} {
			before := len(writes)
			if c.fails {
				failures <- errors.New("the disk is full")
			}
			s.commit(c.change)
			s.wait(2 * time.Minute)
			if got := len(writes) - before; got != c.writes {
				t.Errorf("change %d: %d writes, want %d", i, got, c.writes)
			}
			if saved := s.Saved().Revision; saved != s.Revision() { // a revocation of any tenant waits for it
				t.Errorf("change %d: revision %d is saved, want %d", i, saved, s.Revision())
			}
		}
	})
}
