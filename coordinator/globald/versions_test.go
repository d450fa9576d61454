package globald

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

func TestVersionsBatchFitsIntoAMessage(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1, quick, nil)
	small, large := function("small"), function("large")
	large.Env = map[string]string{"K": strings.Repeat("<", 4000)} // JSON needs six bytes for each
	b.artifact(small)
	mustApply := func(cmd catalog.Command) {
		if r := b.control(cmd); r.Code != api.CodeOK {
			t.Fatalf("%v: %+v", cmd, r)
		}
	}
	for range 25 {
		mustApply(catalog.Command{Kind: catalog.PutFunction, Function: small})
		mustApply(catalog.Command{Kind: catalog.PutFunction, Function: large})
		mustApply(catalog.Command{Kind: catalog.PublishVersion, Tenant: "t", Name: "large"})
	}
	ask := func(ids string) []catalog.FunctionVersions {
		r := request[wire.QueryReply](b, wire.SubjectStatus, &wire.Query{Kind: "versions-batch", Arg: ids})
		var reply struct{ Batch []catalog.FunctionVersions }
		text, err := r.JSON()
		if err == nil {
			err = json.Unmarshal(text, &reply)
		}
		if err != nil {
			t.Fatal(err)
		}
		return reply.Batch
	}
	got := ask("t/missing t/small")
	if len(got) != 2 || len(got[0].Versions) != 0 || len(got[1].Versions) != catalog.KeepVersions || got[1].Earlier != nil {
		t.Errorf("a missing and a small function: %+v", got)
	}
	if got := ask("t/large t/large t/large"); len(got) != 1 || len(got[0].Published) != 25 {
		t.Errorf("got %d functions that are each larger than a page", len(got))
	}
	if got := ask(strings.Repeat("t/missing ", 1000)); len(got) != wire.MaxChanges {
		t.Errorf("got %d of 1,000 functions", len(got))
	}
	if got := ask(""); len(got) != 0 {
		t.Errorf("without IDs: %+v", got)
	}
}
