package manage

import (
	"context"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/author"
)

func TestTenantsReadOnlyTheirAuditRecords(t *testing.T) {
	d := newFixture(t, "on")
	d.wantQuery(d.do("GET", "/v1/audit", acmeToken, ""), 200, `coordinator audit {"tenant":"acme","limit":100}`)
	d.want(d.do("GET", "/v1/audit?tenant=other", acmeToken, ""), 403, "only operators")
	d.wantQuery(d.do("GET", "/v1/audit", opToken, ""), 200, `coordinator audit {"limit":100,"operator":true}`)
	d.wantQuery(d.do("GET", "/v1/audit?tenant=acme&since_ms=5&before=9-3&limit=2", opToken, ""), 200,
		`coordinator audit {"tenant":"acme","since_ms":5,"before":"9-3","limit":2,"operator":true}`)
	for _, bad := range []string{"tenant=a/b", "before=9", "since_ms=-1", "limit=501"} {
		d.want(d.do("GET", "/v1/audit?"+bad, opToken, ""), 400, "want")
	}
}

// An action succeeds although the coordinators do not take its record.
func TestActionsAreRecorded(t *testing.T) {
	d := newFixture(t, "on")
	var got []string
	d.deps.RecordAction = func(ctx context.Context, r api.AuditRecord, _ string) error {
		if got = append(got, r.Action+" "+r.Name); author.Of(ctx) == "" {
			t.Errorf("%s has no author", r.Action)
		}
		return api.ErrUnavailable
	}
	d.rewire(t)
	d.want(d.do("PUT", "/v1/nodes/n1/drain", opToken, ""), 200, "")
	d.want(d.do("DELETE", "/v1/nodes/n1/drain?zone=edge", opToken, ""), 200, "")
	d.want(d.do("POST", "/v1/flush", opToken, ""), 200, "")
	d.want(d.do("POST", "/v1/flush?zone=a.b", opToken, ""), 400, "zone")
	if want := []string{"node.drain test/n1", "node.undrain edge/n1", "zone.flush test"}; !slices.Equal(got, want) {
		t.Errorf("recorded %q, want %q", got, want)
	}
}
