//go:build integration

package dashboard

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func thousandZones(t *testing.T) http.Handler {
	var zones []string
	for i := range 1000 {
		state, health := `"State":"live"`, `"errors":0`
		switch i {
		case 300:
			state = `"State":"silent"`
		case 500:
			health = `"errors":90,"problems":1`
		case 700:
			state += `,"Cloned":true`
		}
		zones = append(zones, fmt.Sprintf(`{"Name":"shop%d",%s,"Digest":{"release":%q,"health":{"calls":100,%s}}}`,
			i, state, evil, health))
	}
	rest := cluster(map[string]string{"/zones": `{"zones":[` + strings.Join(zones, ",") + `]}`}, nil)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("zone") {
			t.Errorf("the page asks a single zone: %s", r.URL)
		}
		rest.ServeHTTP(w, r)
	})
}

func TestIntegrationThousandZonesAreOneTable(t *testing.T) {
	t.Parallel()
	for _, view := range []string{"overview", "nodes"} {
		got := visit(t, thousandZones(t), view, `
			const names = () => [...document.querySelectorAll("[aria-label=Zones] tbody th")].map(th => th.innerText);
			await until(() => names().length);
			const first = names(), search = document.querySelector("[name=zones]");
			search.value = "shop999";
			search.dispatchEvent(new Event("input"));
			return [first.length, first.slice(0, 3), names(), document.images.length].join(" ");`)
		if got != "50 shop700,shop500,shop300 shop999 0" {
			t.Errorf("%s: %s", view, got)
		}
	}
}
