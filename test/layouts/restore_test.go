package layouts

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func TestShopsFollowARestoredHub(t *testing.T) { restoreFleet(t, oldestSite) }

// hide makes a shop unreachable at the address that the cluster directory has, as a router would.
func (m *machine) hide() {
	file := "c/" + m.name + "/site.yaml"
	m.write(file, strings.ReplaceAll(m.read(file), m.address, m.network+"250"))
}

// with returns the machine for a caller with another token.
func (m *machine) with(token string) *machine {
	other := *m
	other.token = token
	return &other
}

// restoreFleet has a shop of this release, and one of an earlier release, which is upgraded at the end.
func restoreFleet(t *testing.T, release string) {
	t.Parallel()
	c := newCluster(t)
	hub := c.machines["hub"]
	hub.configure("ports: {sites: 7422}")
	c.start()
	hub.see("tenant create late", "")
	shop := c.addShop("shop-new", "--tenants late")
	old := c.addShop("shop-old", "--tenants late")
	old.program = progtest.Release(t, release)
	c.start()
	atShops := func(token, command, pattern string) {
		t.Helper()
		shop.with(token).see(command, pattern)
		old.with(token).see(command, pattern)
	}
	tokens := map[string]string{}
	for name, tenant := range map[string]string{"kept": "main", "early": "main", "later": "main", "suspended": "late"} {
		out := hub.do("token create " + name + " --role call -o json --tenant " + tenant)
		tokens[name] = regexp.MustCompile(`"token": "(\S+)"`).FindStringSubmatch(out)[1]
	}
	c.write("till/app.py", till)
	const deploy = " till --no-check --only-zone shop-* --env MODE="
	hub.do("deploy till" + deploy + "saved")
	hub.do("deploy staged" + deploy + "saved")
	old.hide()
	hub.do("backup first.tar --cluster c -o json", `"unreached_sites": \[\s*"shop-old"\s*\]`)
	shop.hide()
	hub.fails(1, "backup b.tar --cluster c", "an earlier one has reached: shop-new")
	hub.do("backup none.tar --cluster c --without shop-*")

	t.Log("changes that the backup lacks")
	for i := range 100 {
		hub.do(fmt.Sprintf("%s /v1/functions/till/finish-abandoned", []string{"DELETE", "PUT"}[i%2]))
	}
	hub.do("token revoke early")
	hub.do("tenant suspend late")
	hub.do("deploy till" + deploy + "lost")
	_, _ = hub.run("deploy staged" + deploy + "candidate --waves shop-* --bake 0s --wave-timeout 1ms") // it gives up
	atShops(tokens["kept"], "invoke till", "lost")
	atShops(tokens["kept"], "invoke staged", "candidate")

	t.Log("the hub loses its disk")
	hub.kill()
	must(t, os.RemoveAll(filepath.Join(c.dir, "c/hub/data")))
	hub.launch()
	hub.see("GET /readyz", "")
	hub.do("restore b.tar --cluster c", "newer items than the backup: shop-new, shop-old", "restore --finish")
	hub.do("deploy till" + deploy + "again") // with the number and the code of the lost version
	hub.see("doctor", `(?s)shop-new.*shop-old.*restore\s+--finish`)
	shop.see("doctor", `restore\s+--finish`)
	hub.fails(2, "restore --finish --cluster c", "(?s)not delivered.*confirm with --yes")
	atShops(tokens["kept"], "invoke till", "lost")

	hub.do("restore --finish --cluster c --yes")
	atShops(tokens["kept"], "invoke till", "again")
	atShops(tokens["kept"], "invoke staged", "saved")
	atShops(tokens["early"], "POST /v1/functions/till/invoke", "401")
	atShops(tokens["suspended"], "invoke till", "is suspended")
	hub.do("deploy till" + deploy + "next")
	atShops(tokens["later"], "invoke till", "next")
	if out, _ := hub.run("token revoke later"); regexp.MustCompile("shop-new.*restored").MatchString(out) {
		t.Errorf("the shop still counts as diverged: %s", out)
	}
	atShops(tokens["later"], "POST /v1/functions/till/invoke", "401")

	t.Log("the old shop is upgraded while it is offline")
	hub.kill()
	must(t, old.process.Process.Signal(os.Interrupt))
	_ = old.process.Wait()
	old.program = c.rubato
	old.launch()
	atShops(tokens["kept"], "invoke till", "next")
	hub.launch()
	hub.see("deploy till"+deploy+"last", "")
	atShops(tokens["kept"], "invoke till", "last")
}
