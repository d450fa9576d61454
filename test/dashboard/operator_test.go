//go:build integration

package dashboard

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/daemons"
)

// slowNode is where the function "uneven" takes longer.
const slowNode = "edge-n2"

// uneven is a function that tells its node by the paths of its directories.
func uneven() {
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	dir, _ := os.Getwd()
	work := 10 * time.Millisecond
	if strings.Contains(string(mounts)+dir, slowNode) {
		work *= 10
	}
	<-time.After(work) // stands for the function's work
}

// flaky is a function that logs each order, and fails for some.
func flaky(order struct{ ID, Stock int }) error {
	fmt.Printf("order %d: %d in stock\n", order.ID, order.Stock)
	if order.Stock == 0 {
		return errors.New("the item is out of stock")
	}
	return nil
}

func TestIntegrationFromTheOverviewToTheCause(t *testing.T) {
	t.Parallel()
	w := start(t, func(o *daemons.Options) {
		o.Zones, o.Nodes, o.Coordinators = o.Zones[:1], 3, 1
		o.Zone.Zone.Sched.Policy = "round-robin" // so that the slow node keeps getting calls
	})
	w.deploy(t, "orders", []byte("#!/proc/self/exe flaky\n"), "")
	order := client.Invocation{Function: "orders", Payload: []byte(`{"id": 7}`)}
	if _, err := w.client.Invoke(t.Context(), order); !errors.Is(err, api.ErrFunction) {
		t.Fatal(err)
	}
	for range 3 * 70 { // more than the nodes keep the output of
		fine := client.Invocation{Function: "orders", Payload: []byte(`{"id": 8, "stock": 1}`)}
		if _, err := w.client.Invoke(t.Context(), fine); err != nil {
			t.Fatal(err)
		}
	}
	see := w.open(t, "")
	see("the log of a failed call, in two clicks", `
		await click(/^1\sfailed/);
		(await until(() => [...document.querySelectorAll("td")].find(td => td.innerText.includes("out of stock")))).click();
		await until(() => location.hash.startsWith("#call?") && text().includes("order 7: 0 in stock"));`)

	if _, err := w.client.InvokeAsync(t.Context(), order); err != nil {
		t.Fatal(err)
	}
	see("a dead letter is resent, and fails again", `
		open("calls?async=true");
		await click(/^Resend$/);
		document.querySelector("dialog .primary").click();
		await until(() => text().includes("2 calls") && text().split("dead letter").length === 2);
		open("calls?status=dead-letter");
		await until(() => text().includes("1 dead letter,") && text().includes("out of stock"));`)

	if err := w.client.SetAsync(t.Context(), "orders", api.AsyncPolicy{Retries: 2, RetryDelayMs: 1}); err != nil {
		t.Fatal(err)
	}
	id, err := w.client.InvokeAsync(t.Context(), order)
	if err != nil {
		t.Fatal(err)
	}
	see("a call by its ID, and its last attempt", `
		(await until(() => document.querySelector("[name=id]"))).value = "`+id+`";
		await click(/^Find$/);
		await click(/^Attempt 3$/);
		await until(() => /attempt 3[^]*Attempt 1[^]*Attempt 2[^]*order 7: 0 in stock/.test(text()));`)

	w.work(t, []job{{name: "uneven", program: "uneven", every: 25 * time.Millisecond}})
	see("a slow node, in two clicks", `
		open("overview");
		await click(/^Nodes$/);
		(await until(() => /slow/.test(document.querySelector("tbody tr")?.innerText) &&
			document.querySelector("tbody tr"))).click();
		await until(() => document.querySelector("h1")?.innerText === "`+slowNode+`" &&
			/times as long[^]*% busy[^]*Sandboxes[^]*uneven[^]*Recent calls[^]*succeeded/.test(text()));`)
}
