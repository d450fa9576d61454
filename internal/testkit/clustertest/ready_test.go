package clustertest

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/client"
)

// All cluster tests show that real daemons become ready. This one shows that each missing part delays that.
func TestReadySaysWhatIsMissing(t *testing.T) {
	ready := map[string]string{
		"functions": `[]`, "zone": `{"zone":"a","leader":"s1"}`, "nodes": `[{"live":true},{"live":true}]`,
		"zones": `{"leader":"g1","zones":[{"Name":"a","Heard":true},{"Name":"b"}]}`,
	}
	for _, c := range []struct{ view, body, want string }{
		{"", "", "<nil>"},
		{"functions", "", "get functions"},
		{"zone", `{"zone":"a"}`, "zone a has no leader"},
		{"nodes", `[{"live":true},{}]`, "1 of 2 nodes"},
		{"nodes", `[{"live":true},{"live":true,"draining":true}]`, "1 of 2 nodes"},
		{"zones", `{"zones":[{"Name":"a","Heard":true}]}`, "the coordinators have no leader"},
		{"zones", `{"leader":"g1","zones":[{"Name":"a"},{"Name":"b","Heard":true}]}`, "no current report"},
		{"zones", `{"leader":"g1","zones":[{"Name":"a","Heard":true,"Stale":true}]}`, "no current report"},
	} {
		views := maps.Clone(ready)
		views[c.view] = c.body
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body := views[path.Base(r.URL.Path)]
			if body == "" {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			_, _ = io.WriteString(w, body)
		}))
		t.Cleanup(server.Close)
		gateway, err := client.New([]string{server.URL})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(Ready(t.Context(), gateway, 2)); !strings.Contains(got, c.want) {
			t.Errorf("%s is %q: %s, want %s", c.view, c.body, got, c.want)
		}
	}
}
