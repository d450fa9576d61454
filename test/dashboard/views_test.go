//go:build integration

package dashboard

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/daemons"
)

// Goes through the views as a reader does, while functions run and a leader dies.
func TestIntegrationEachView(t *testing.T) {
	t.Parallel()
	w := start(t, func(o *daemons.Options) {
		o.Zones, o.Nodes, o.Coordinators = o.Zones[:1], 2, 1
	})
	w.deploy(t, "evil", []byte("#!/proc/self/exe evil\n"), "")
	w.work(t, []job{{"checkout", "100", `{"ms": 20}`, 200 * time.Millisecond, ""}})
	see := w.open(t, "timeline")
	see("a call on the time line, and why it ran there", `
		const line = await until(() => document.querySelector(".line-window"));
		await until(() => { press(line, "ArrowLeft"); return text().includes("checkout · "); });
		press(line, "Enter");
		await until(() => location.hash.startsWith("#call?") && /chosen[^]*edge-n/.test(text()));`)
	see("what goes on now",
		`open("overview"); await until(() =>
			/Calls per second[^]*checkout version 1 at[^]*rubato doctor checked[^]*Slots/.test(text()));`)
	name := see("the nodes", `
		open("nodes");
		await until(() => text().includes("edge-n1") && text().includes("edge-n2"));
		return (await until(() => /Leader: (\S+), since/.exec(text())))[1];`)
	w.Leader("edge").Daemon.Kill()
	see("another leader, and what callers felt", `await until(() => text().includes(" replaced `+name+`: "));`)
	see("a function whose error wants to be markup", `
		open("function");
		(await until(() => [...document.querySelectorAll("main a")].find(a => a.innerText === "evil"))).click();
		await click(/^Send$/);
		await until(() => text().includes("<img src=x"));
		if (document.title.includes("owned") || document.querySelector("main img")) throw new Error("the error became markup");`)
}
