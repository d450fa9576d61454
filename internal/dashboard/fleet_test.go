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

func TestIntegrationThousandsOfNodesAreSearched(t *testing.T) {
	t.Parallel()
	var nodes []string
	for i := range 2000 {
		nodes = append(nodes, fmt.Sprintf(`{"name":"n%d","state":"live","live":true,"running":0,"idle_sandboxes":77}`, i))
	}
	got := visit(t, cluster(map[string]string{
		"/zones":                       `{"zones":[{"Name":"edge","State":"live"}]}`,
		"/nodes?zone=edge&sandboxes=0": "[" + strings.Join(nodes, ",") + "]",
	}, nil), "nodes?all=1", `
		const rows = () => document.querySelectorAll("[aria-label=Nodes] tbody tr");
		await until(() => rows().length);
		const first = rows().length, search = document.querySelector("[name=search]");
		search.value = "n1999";
		search.dispatchEvent(new Event("input"));
		return [first, rows().length, rows()[0].cells[8].innerText].join(" ");`)
	if got != "200 1 77" {
		t.Errorf("rows, rows found and warm sandboxes: %s", got)
	}
}
