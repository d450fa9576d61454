//go:build integration

package dashboard

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/dashboard"
	"github.com/rubato-faas/rubato/internal/testkit/browsertest"
)

func TestIntegrationDetailsOfTheViews(t *testing.T) {
	t.Parallel()
	w := start(t, twoNodes)
	long := strings.Repeat("w", 62)
	w.deploy(t, long, []byte("#!/proc/self/exe evil\n"), "")
	w.deploy(t, "panics", []byte("#!/proc/self/exe panics\n"), "")
	id := w.enqueue(t, 65, long, "{}")
	see := w.open(t, "calls?status=dead-letter")
	see("the number of dead letters, and their order", `
		await until(() => text().includes("65 dead letters: 50 on this page"));
		const times = [...document.querySelectorAll("tbody th")].map(th => th.innerText);
		if (times.join() !== times.toSorted().join()) throw new Error(times.join());
		await click(/^Next page$/);
		await until(() => text().includes("65 dead letters: 15 on this page"));`)
	axis := see("the axis of a low rate", `
		const {chart} = await import("./chart.js"), {few} = await import("./parts.js");
		const figure = chart("", [new Date()], [{name: "calls", kind: "main", values: [0.18]}], few, []);
		return [...figure.querySelectorAll(".marks span")].map(mark => mark.textContent).join(" ");`)
	if axis != "0.2 0.15 0.1 0.05 0" {
		t.Errorf("the axis has %s", axis)
	}
	see("a search ignores the hidden tenant", listHelpers+`
		open("function?search=a");
		await shows(1, "panics");
		await type("search", "default/");
		await shows(2, "panics");`)
	see("the error and stack of a test call", `
		open("function?name=default/panics");
		for (const method of ["Invoke", "POST"]) {
			(await until(() => document.querySelector(".request select"))).value = method;
			await click(/^Send$/);
			const result = document.querySelector(".request + [role=status]");
			await until(() => /no "stock"\n[^]*\.go:\d+/.test(result.innerText));
		}`)

	nightly := api.Schedule{Cron: "@daily", Function: "panics", Zone: "edge"}
	if _, err := w.client.PutSchedule(t.Context(), "nightly", nightly); err != nil {
		t.Fatal(err)
	}
	see("a schedule", `open("schedules?name=nightly"); await until(() => text().includes("Run now"));`)
	if err := w.client.DeleteSchedule(t.Context(), "nightly"); err != nil {
		t.Fatal(err)
	}
	see("an error is dismissed by its button, and by leaving", `
		const shown = () => document.getElementById("notices").innerText.includes("Schedule nightly:");
		for (const dismiss of [() => click(/^Dismiss$/), () => open("nodes")]) {
			await click(/^Run now$/);
			document.querySelector("dialog .primary").click();
			await until(shown);
			await dismiss();
			await until(() => !shown());
		}`)

	phone := browsertest.Start(t).Open(w.view("nodes"))
	phone.SetViewport(390, 800, "light")
	for _, view := range []string{
		"overview", "function", "function?name=default/" + long, "calls", "call?id=" + id, "timeline",
		"queue?function=" + long,
	} {
		got, err := phone.Run(helpers + `
			open("nodes");
			await until(() => text().includes("Host CPU"));
			open("` + view + `");
			await until(() => text().includes("` + long + `") && !text().includes("Loading"));
			return document.documentElement.scrollWidth <= 390 || document.documentElement.scrollWidth;`)
		if got != "true" || err != nil {
			t.Errorf("on a phone, %s has the width %s: %v", view, got, err)
		}
	}
}

func TestIntegrationAnOpenPageSurvivesARestart(t *testing.T) {
	t.Parallel()
	w := start(t, twoNodes)
	file := filepath.Join(t.TempDir(), "dashboard-url")
	serve := func() (stop func()) {
		deps := dashboard.Deps{Cluster: w.client, Servers: w.GatewayURLs(), Log: slog.New(slog.DiscardHandler)}
		d, err := dashboard.Resume(t.Context(), file, deps)
		if err != nil {
			t.Fatal(err)
		}
		w.url = d.URL()
		return tasks.Background(t.Context(), func(ctx context.Context) { _ = d.Serve(ctx) })
	}
	stop := serve()
	see := w.open(t, "nodes")
	see("before", `await until(() => text().includes("edge-n1"));`)
	stop()
	see("meanwhile", `await until(() => document.getElementById("notices").innerText.includes("Cannot reach"));`)
	defer serve()()
	see("afterwards", `await until(() => !document.getElementById("notices").innerText);`)
}
