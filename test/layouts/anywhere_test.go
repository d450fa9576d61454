package layouts

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func TestOwnersSayWhereNewFunctionsMayRun(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	hub := c.machines["hub"]
	c.start()
	hub.see("nodes", "live")
	c.write("f/handler.py", "def handler(event, context): return 'sold'\n")
	const code = " f --no-check"
	hub.do("deploy early" + code)
	hub.do("deploy free" + code + " --anywhere")
	hub.do("deploy pinned" + code + " --only-zone main")
	hub.do("functions free", "Runs anywhere: yes")
	hub.do("audit", "anywhere")
	if out := hub.do("functions early"); strings.Contains(out, "anywhere") {
		t.Errorf("a new function has the mark: %s", out)
	}

	t.Log("only the first site lists the undecided functions, and it counts before it has linked")
	const add, early = "init add --out c --tenants main --site ", "Functions of main with neither .*: early\n"
	hub.do("init add --out c --unconfined --site open open="+c.network+"100", early) // it never runs
	hub.do(add+"one one="+c.network+"101", early)
	hub.see("GET /v1/edge-zones", "one")
	if out := hub.do(add + "two two=" + c.network + "102"); strings.Contains(out, "early") {
		t.Errorf("the second site lists them again: %s", out)
	}
	hub.fails(1, "deploy new"+code, "(?s)new may run.*--only-zone.*--anywhere")
	hub.do("deploy early" + code)
	hub.do("rollback early --no-check")
	hub.do("deploy declined" + code + " --anywhere=false")
	hub.do("deploy single --single-server --web --command ./server" + code)

	t.Log("apply rejects the whole plan")
	const app = "app: store\nfunctions:\n  a: {path: f, anywhere: true}\n"
	c.write("app.yaml", app+"  b: {path: f}\n")
	hub.fails(1, "apply --dry-run", "(?s)where b may run.*--anywhere")
	hub.fails(1, "apply --no-check", "where b may run")
	hub.fails(1, "functions a", "not found")
	c.write("app.yaml", app+"  b: {path: f, anywhere: false}\n")
	hub.do("apply --no-check")
	c.write("app.yaml", "app: store\nfunctions:\n  early: {path: f}\n")
	hub.do("apply --no-check --prune --yes")
	hub.do("rollback --app store --no-check --yes", "create function b")
	hub.do("functions a", "Runs anywhere")

	t.Log("sites count only within the tenant's zones, and until they are revoked")
	hub.do("tenant set main --zones main")
	hub.do("deploy limited" + code)
	hub.do("tenant set main --zones none")
	hub.do("revoke site one --out c --yes")
	hub.see("GET /v1/edge-zones", `\["two"\]`)
	hub.do("revoke site two --out c --yes")
	hub.see("deploy new"+code, "")
}

func TestAnOldSiteGetsAnywhereWithItsUpgrade(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	hub, old := c.machines["hub"], progtest.Release(t, oldestSite)
	c.start()
	shop := c.addShop("shop")
	shop.program = old
	hub.kill() // for the first site's port
	c.start()
	c.write("f/handler.py", "def handler(event, context): return 'sold'\n")
	hub.do("deploy free f --no-check --anywhere")
	hub.do("deploy later f --no-check --anywhere=false")
	shop.see("invoke free", "sold")
	shop.see("invoke later", "sold")

	current := c.rubato
	c.rubato = old
	hub.do("deploy undecided f --no-check", "may run at the hub")
	hub.do("backup old.tar --cluster c")
	c.rubato = current

	shop.kill()
	shop.program = current
	c.start()
	shop.see("functions free", "Runs anywhere")
}
