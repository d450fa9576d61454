package setup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

func TestWhoGetsTheHubKeyAndTheTokenFile(t *testing.T) {
	dir := t.TempDir()
	plan, err := NewPlan(machines(t, "a=10.0.0.1", "b=10.0.0.2", "c=10.0.0.3", "d=10.0.0.4", "e=10.0.0.5",
		"farm/barn=10.2.0.1"), []string{"d"}, nil)
	must(t, err)
	c, err := Create(dir, plan, time.Now(), time.Hour)
	must(t, err)
	must(t, c.Add("old", machines(t, "o=10.3.0.1"), Pools{}))
	c.Plan.CatalogTokens = true
	must(t, c.Add("shop", machines(t, "till=10.1.0.1"), Pools{}))
	must(t, c.Move("farm", "farm"))
	first, err := keyring.ReadHub(HubKeyFile(dir))
	must(t, err)
	must(t, os.Remove(HubKeyFile(dir)))
	must(t, c.Renew())
	if key, err := keyring.ReadHub(HubKeyFile(dir)); key.Empty() || !slices.Equal(key.IDs(), first.IDs()) {
		t.Errorf("the lost key %v became %v: %v", first.IDs(), key.IDs(), err)
	}
	for file, want := range map[string]string{keyring.HubFile: "a b c d", allinone.FileTokens: "a b c o"} {
		got := slices.DeleteFunc(c.Plan.names(), func(name string) bool {
			_, err := os.Stat(c.path(name, file))
			return err != nil
		})
		if strings.Join(got, " ") != want || !slices.Equal(c.Withdrawn[file], []string{"barn"}) {
			t.Errorf("%s is on %v, and withdrawn from %v; want %s and barn", file, got, c.Withdrawn[file], want)
		}
	}
	for name, hasFile := range map[string]bool{"o": true, "till": false, "barn": false} {
		cfg := allinone.DefaultConfig()
		must(t, conf.Load(&cfg, conf.Options{File: filepath.Join(dir, name, fileSite)}))
		if g := &cfg.Scheduler.Gateway; (g.TokensFile != "") != hasFile || g.Auth != "on" {
			t.Errorf("%s: auth %s, token file %q", name, g.Auth, g.TokensFile)
		}
	}
}
