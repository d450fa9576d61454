package foreign

import (
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// ScheduledPath is where a schedule reaches a Worker's scheduled handler. The runtime for fetch handlers has it too.
func ScheduledPath(cron string) string {
	return "/cdn-cgi/handler/scheduled?cron=" + url.QueryEscape(cron)
}

func ignoredByWorker(dir string, f *api.Function) string {
	i := slices.IndexFunc(pack.WranglerFiles, func(name string) bool { return len(read(dir, name)) > 0 })
	if i < 0 {
		return ""
	}
	name := pack.WranglerFiles[i]
	w, err := pack.ParseWrangler(name, read(dir, name))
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
