package gateway

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// recreate deletes a tenant, and creates its name again.
func (d *fixture) recreate(tenant string) {
	for _, state := range []api.TenantState{api.TenantDeleting, api.TenantDeleted, api.TenantActive} {
		if err := d.access.SetAccount(tenant, api.Account{State: state}); err != nil {
			d.t.Error(err)
		}
	}
}

func TestFileTokensOfADeletedTenantStayInvalid(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	d.recreate("acme")
	d.recreate("ops")
	d.want(d.do("GET", "/v1/functions", acmeToken, ""), http.StatusUnauthorized, "an earlier tenant acme was deleted")
	d.want(d.do("GET", "/v1/functions", otherToken, ""), http.StatusOK, "")
	d.want(d.do("GET", "/v1/tenants/acme", opToken, ""), http.StatusOK, `"deleted_ms"`)
}

// eofAfter is an empty reader that calls a function first.
type eofAfter func()

func (f eofAfter) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestSlowUploadDoesNotReachTheNextTenant(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	body := io.MultiReader(strings.NewReader("old"), eofAfter(func() { d.recreate("acme") }), strings.NewReader("data"))
	r, w := httptest.NewRequest("PUT", "/v1/objects/x", iotest.OneByteReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+acmeToken)
	d.h.ServeHTTP(w, r)
	d.want(w, http.StatusForbidden, "tenant acme was deleted")
	if _, err := d.store.Stat(t.Context(), objectstore.ObjectKey("acme", "x")); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("the object: %v", err)
	}
}
