package globald

import (
	"encoding/json"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func auditPage(t *testing.T, r *wire.QueryReply) (page api.AuditPage) {
	t.Helper()
	text, err := r.JSON()
	if err == nil {
		err = json.Unmarshal(text, &page)
	}
	if err != nil {
		t.Fatal(err)
	}
	return page
}
