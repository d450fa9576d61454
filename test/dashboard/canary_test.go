//go:build integration

package dashboard

import (
	"context"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/daemons"
)

// front is a function that calls the function "orders".
func front(ctx context.Context) error {
	url := os.Getenv(api.CallsURLVariable) + "/v1/functions/orders/invoke"
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("{}"))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func TestIntegrationFromAFailingVersionToItsCaller(t *testing.T) {
	t.Parallel()
	w := start(t, func(o *daemons.Options) { o.Zones, o.Nodes, o.Coordinators = o.Zones[:1], 1, 1 })
	invoke := func(function string) {
		t.Helper()
		order := client.Invocation{Function: function, Payload: []byte(`{"stock": 1}`)}
		if _, err := w.client.Invoke(t.Context(), order); err != nil {
			t.Fatal(err)
		}
	}
	w.deploy(t, "front", []byte("#!/proc/self/exe front\n"), "", "orders")
	w.deploy(t, "orders", []byte("#!/proc/self/exe flaky\n"), "")
	invoke("orders")
	w.deploy(t, "orders", []byte("#!/proc/self/exe evil\n"), "")
	invoke("front")
	see := w.open(t, "function?name=orders")
	see("the version that fails, and its sandbox", `
		await until(() => /Error rate\s+2\s+1\s+1\s+100 %\s+1\s+1\s+0\s+0 %/.test(text()) &&
			/edge-n1\s+idle\s+2\s+0\s+\d/.test(text()));`)
	see("the failed call, its caller, and what that may call", `
		(await until(() => document.querySelector(".calls tbody td"))).click();
		await until(() => /Called by\s+front, call/.test(text()));
		document.querySelector('.facts a[href^="#call"]').click();
		await until(() => /^front\s+succeeded/.test(document.querySelector("h1")?.innerText));
		await click(/^front$/);
		await until(() => /May call\s+orders/.test(text()));`)
}

func TestIntegrationOverviewShowsWhatVisitorsGet(t *testing.T) {
	t.Parallel()
	w := start(t, func(o *daemons.Options) { o.Zones, o.Nodes, o.Coordinators = o.Zones[:1], 1, 1 })
	visit := func(function string, times int, program string) {
		t.Helper()
		w.deploy(t, function, []byte("#!/proc/self/exe "+program+"\n"), "")
		for range times {
			response, err := http.Get(w.GatewayURLs()[0] + "/function/" + function + "/prices")
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
		}
	}
	visit("once", 1, "evil")
	visit("canary", 20, "empty")
	visit("canary", 8, "evil")
	visit("broken", 6, "evil")
	see := w.open(t, "overview")
	health := see("status classes, and the function with the most errors first", `
		await until(() => /4xx: 20\s+other errors.*: 15/.test(text()) && /broken has errors/.test(text()));
		return text().match(/\w+(?= has errors in)/g).join();`)
	if health != "canary,broken" {
		t.Errorf("Health lists %q", health)
	}
	see("the request of a call that got 404", `
		open("calls");
		await until(() => [...document.querySelectorAll(".calls tbody tr")]
			.some(row => /succeeded/.test(row.innerText) && row.innerText.includes("GET /prices")));`)
}

func TestIntegrationAFunctionsPageShowsItsRollout(t *testing.T) {
	t.Parallel()
	w := start(t, func(o *daemons.Options) { o.Zones, o.Nodes, o.Coordinators = o.Zones[:1], 1, 1 })
	w.deploy(t, "orders", []byte("#!/proc/self/exe flaky\n"), "")
	f, err := w.client.Function(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	f.WithRollout = &api.RolloutPlan{Waves: []api.Wave{{Name: "<b>first", Zones: []string{"edge"}}, {Name: "100%"}}}
	if _, err := w.client.Deploy(t.Context(), f, ""); err != nil {
		t.Fatal(err)
	}
	order := client.Invocation{Function: "orders", Payload: []byte(`{"stock": 1}`)}
	if _, err := w.client.Invoke(t.Context(), order); err != nil {
		t.Fatal(err)
	}
	w.open(t, "function?name=orders")("the wave, and the calls of the candidate", `
		await until(() => /Rollout of version 2\s+wave 1 of 2: <b>first/.test(text()) && /0 of 1 call of/.test(text()));`)
}
