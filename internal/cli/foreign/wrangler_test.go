package foreign

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/workerd"
)

func TestEnvironmentMustBeChosenIfTheDeployScriptChoosesOne(t *testing.T) {
	for _, c := range []struct {
		script, command string
		env             map[string]string
		named, needed   bool
	}{
		{"deploy", "wrangler deploy", nil, true, false},
		{"deploy", `wrangler deploy --env="" && echo -e done`, nil, true, false},
		{"deploy", "wrangler deploy --env-file a", nil, true, false},
		{"deploy", "wrangler deploy --minify --env production", nil, true, true},
		{"deploy", "npm run build && wrangler deploy -e 'production'", nil, true, true},
		{"deploy", "CLOUDFLARE_ENV=production wrangler deploy", nil, true, true},
		{"deploy", "wrangler deploy -e production", map[string]string{EnvironmentVariable: ""}, false, false},
		{"build", "CLOUDFLARE_ENV=production vite build", nil, false, false},
	} {
		dir := t.TempDir()
		manifest, err := json.Marshal(map[string]any{"scripts": map[string]string{c.script: c.command}})
		if err := errors.Join(err, os.WriteFile(filepath.Join(dir, "package.json"), manifest, 0o600),
			os.WriteFile(filepath.Join(dir, "wrangler.toml"), []byte("[env.production]"), 0o600)); err != nil {
			t.Fatal(err)
		}
		message, needed := UnselectedEnvironment(dir, &api.Function{Env: c.env, Web: &api.Web{Command: workerd.Command}})
		if (message != "") != c.named || needed != c.needed {
			t.Errorf("%s: %q, %v", c.command, message, needed)
		}
	}
}
