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
	"github.com/rubato-faas/rubato/internal/artifact/workerd"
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
	var importable []string
	for _, variable := range slices.Sorted(maps.Keys(w.Vars)) {
		if _, isSet := f.Env[variable]; !isSet && f.Secrets[variable] == "" && !workerd.Runs(f) {
			importable = append(importable, "vars."+variable)
		}
	}
	others := w.Others
	if workerd.Runs(f) {
		others = slices.DeleteFunc(others, pack.AppliedOnWorkerd)
	}
	needsWorkerd := len(importable) > 0 || slices.ContainsFunc(others, pack.AppliedOnWorkerd)
	imported := string(read(dir, "app.yaml"))
	unscheduled := func(cron string) bool { return !strings.Contains(imported, ScheduledPath(cron)) }
	if slices.ContainsFunc(w.Triggers.Crons, unscheduled) {
		importable = append(importable, "triggers")
	}
	var advice []string
	switch {
	case len(importable) > 0 && workerd.Runs(f):
		advice = append(advice, "To get schedules for its triggers, run rubato import "+filepath.Join(dir, name))
	case len(importable) > 0:
		advice = append(advice, "To get its variables and triggers, run rubato import "+filepath.Join(dir, name))
	case !needsWorkerd:
		advice = append(advice, "Rubato has no such settings or services")
	}
	if needsWorkerd {
		advice = append(advice, "With --build --runtime workerd, its variables, assets and build settings apply")
	}
	return warning(name, append(importable, others...), strings.Join(advice, ". "))
}
