package foreign

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/rubato-faas/rubato/api"
)

// WranglerFiles configure a Cloudflare Worker. The first that exists counts.
var WranglerFiles = []string{"wrangler.json", "wrangler.jsonc", "wrangler.toml"}

// harmlessInWrangler do not change what a Worker does with a request.
var harmlessInWrangler = []string{
	"$schema", "name", "main", "account_id", "compatibility_date", "compatibility_flags", "workers_dev", "preview_urls",
	"observability", "logpush", "upload_source_maps", "minify", "dev", "send_metrics", "placement", "node_compat",
	"keep_vars", "usage_model",
}

// Wrangler has the settings of a Worker.
type Wrangler struct {
	Name, Main string
	Vars       map[string]any
	Triggers   struct{ Crons []string }
	// Others are the remaining keys, except the harmless ones, in order.
	Others []string `json:"-" toml:"-"`
}

// Both match a JSON string first, so that its content stays.
var (
	commentRE   = regexp.MustCompile(`("(?:[^"\\]|\\.)*")|//[^\r\n]*|/\*(?s:.*?)\*/`)
	lastCommaRE = regexp.MustCompile(`("(?:[^"\\]|\\.)*")|,(\s*[}\]])`)
)

// ParseWrangler parses TOML or JSON with comments, as the name says.
func ParseWrangler(name string, content []byte) (*Wrangler, error) {
	text, unmarshal := asUTF8(content), toml.Unmarshal
	if path.Ext(name) != ".toml" {
		text = lastCommaRE.ReplaceAll(commentRE.ReplaceAll(text, []byte("$1")), []byte("$1$2"))
		unmarshal = json.Unmarshal
	}
	var w Wrangler
	var all map[string]any
	if err := cmp.Or(unmarshal(text, &all), unmarshal(text, &w)); err != nil {
		return nil, err
	}
	w.Others = slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(key string) bool {
		return key == "vars" || key == "triggers" || slices.Contains(harmlessInWrangler, key)
	})
	return &w, nil
}

// ScheduledPath is where a schedule reaches a Worker's scheduled handler. The runtime for fetch handlers has it too.
func ScheduledPath(cron string) string {
	return "/cdn-cgi/handler/scheduled?cron=" + url.QueryEscape(cron)
}

func ignoredByWorker(dir string, f *api.Function) string {
	i := slices.IndexFunc(WranglerFiles, func(name string) bool { return len(read(dir, name)) > 0 })
	if i < 0 {
		return ""
	}
	name := WranglerFiles[i]
	w, err := ParseWrangler(name, read(dir, name))
	if err != nil {
		return fmt.Sprintf("the settings in %s are ignored, and cannot be listed: %v", name, err)
	}
	var keys []string
	for _, variable := range slices.Sorted(maps.Keys(w.Vars)) {
		if _, isSet := f.Env[variable]; !isSet && f.Secrets[variable] == "" {
			keys = append(keys, "vars."+variable)
		}
	}
	imported := string(read(dir, "app.yaml"))
	unscheduled := func(cron string) bool { return !strings.Contains(imported, ScheduledPath(cron)) }
	if slices.ContainsFunc(w.Triggers.Crons, unscheduled) {
		keys = append(keys, "triggers")
	}
	advice := "Rubato has no such settings or services"
	if len(keys) > 0 {
		advice = "To get its variables and triggers, run rubato import " + filepath.Join(dir, name)
	}
	return warning(name, append(keys, w.Others...), advice)
}
