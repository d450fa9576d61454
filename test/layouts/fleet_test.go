package layouts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// writeGuideApplication writes the files that the edge guide shows.
func (c *cluster) writeGuideApplication() {
	guide, err := os.ReadFile("../../docs/guides/edge.md")
	must(c.t, err)
	for _, block := range regexp.MustCompile("(?s)```\\w+\n# (\\S+)\n(.*?)```").FindAllStringSubmatch(string(guide), -1) {
		c.write(block[1], block[2])
	}
}

func TestOneApplicationServesAllShopsAndTheHubSeesThem(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "eu")
	hub, eu := c.machines["hub"], c.machines["eu"]
	c.start()
	bonn, ulm := c.addShop("shop-bonn"), c.addShop("shop-ulm")
	ulm.program = progtest.Release(t, oldestSite)
	c.start()
	c.writeGuideApplication()
	c.write("app.yaml", regexp.MustCompile(`@every \w+`).ReplaceAllString(c.read("app.yaml"), "@every 1s"))
	eu.do("apply -f app.yaml")
	if again := eu.do("apply -f app.yaml"); regexp.MustCompile("done:").MatchString(again) {
		t.Errorf("the gateway has lost the pattern: %s", again)
	}
	bonn.see("invoke printer", `10\.1\.0\.9`)
	ulm.see("invoke printer", `10\.2\.0\.17`)
	eu.see("invoke printer", "pattern .*does not match zone eu")
	eu.see("invoke printer --async", `shop-\*.*zone eu`)

	t.Log("a shop is added that the table lacks")
	kiel := c.addShop("shop-kiel", "--days 3")
	eu.see("zones", "shop-kiel .*unlinked")
	eu.see("doctor", `(?s)NOTE +site shop-kiel: has not linked yet.*revoke`)
	eu.do("schedule add early @yearly --function printer --zone shop-kiel")
	c.start()
	eu.see("schedules", "fails in zone shop-kiel")
	eu.do("GET /v1/schedules/check", `"shop-bonn": ?"ok"`)
	eu.see("doctor", `(?s)zone shop-kiel: machine shop-kiel: .*expires.*zone shop-kiel: most of its last calls`)
	hub.server = "https://" + hub.address + ":7080"
	hub.see("GET /metrics", `rubato_fleet_errors_total\S*"shop-kiel"} [1-9]`)
	hub.see("GET /metrics", `rubato_fleet_dead_letters\S*"shop-kiel"} [1-9]`)
	hub.do("GET /metrics", `rubato_fleet_errors_total\S*"shop-bonn"} 0`, `rubato_fleet_up\S*"shop-ulm"} 1`)

	t.Log("a shop misses a deployment, restarts, and is then replaced by an old copy")
	kiel.kill()
	disk := filepath.Join(c.dir, "etc", kiel.name)
	must(t, exec.Command("cp", "-a", disk, disk+".copy").Run())
	eu.do("deploy printer printer --no-check")
	eu.see("versions printer --zones", `(?s)shop-bonn +2 +current.*shop-kiel +\? +offline, will get.*shop-ulm +2`)
	hub.see("GET /metrics", `rubato_fleet_behind\S*"shop-kiel"} 1`)
	kiel.launch()
	hub.see("GET /metrics", `rubato_fleet_behind\S*"shop-kiel"} 0`)
	if out := eu.do("zones -o json"); regexp.MustCompile("Cloned").MatchString(out) {
		t.Error("a restart counts as a clone")
	}
	kiel.kill()
	must(t, os.RemoveAll(disk))
	must(t, os.Rename(disk+".copy", disk))
	kiel.launch()
	eu.see("doctor", "PROBLEM +zone shop-kiel: has run on two machines")
}
