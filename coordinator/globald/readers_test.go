package globald

import (
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

func TestSchedulersAndBackupsOfOlderReleasesAreRejected(t *testing.T) {
	b := newBed(t, 1, quick, nil)
	f := function("f")
	b.artifact(f)
	raw, err := catalog.EncodeCommand(catalog.Command{Kind: catalog.PutFunction, Function: f})
	if err != nil {
		t.Fatal(err)
	}
	const want, reads = "older than " + wire.OldestRelease, wire.OldestLogVersion - 1
	for _, c := range []wire.Control{{RequestID: "a"}, {RequestID: "restore-a"}, {Author: wire.SiteAuthor + "shop"}} {
		c.Command, c.Reads = raw, reads
		if r := request[wire.Reply](b, wire.SubjectControl, &c); r.Code != api.CodeInvalid ||
			!strings.Contains(r.Message, want) {
			t.Errorf("request %q of %q got %+v", c.RequestID, c.Author, r)
		}
	}
	for _, pull := range []wire.CatalogPull{{Zone: "z"}, {Zone: "z", Site: "shop"}, {}} {
		pull.Reads = reads
		ch := request[wire.CatalogChanges](b, wire.SubjectCatalog, &pull)
		if ch.Code != api.CodeInvalid || !strings.Contains(ch.Message, want) {
			t.Errorf("%+v got %+v", pull, ch)
		}
	}
	if remarks := b.leader().healthCheck().Remarks; !slices.Contains(remarks, wire.TooOldRemark("a scheduler of zone z")) {
		t.Errorf("the health check has %+v", remarks)
	}
}
