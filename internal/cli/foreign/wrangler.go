package foreign

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"regexp"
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

// unsetVariables returns the keys of those of Wrangler's variables that a version lacks.
func unsetVariables(w *pack.Wrangler, f *api.Function) (keys []string) {
	for _, variable := range slices.Sorted(maps.Keys(w.Vars)) {
		if _, isSet := f.Env[variable]; !isSet && f.Secrets[variable] == "" && !workerd.Runs(f) {
			keys = append(keys, "vars."+variable)
		}
	}
	return keys
}

func isFetchHandler(f *api.Function) bool {
	return f.Web != nil && f.Web.Command == "" && f.Interpreter == pack.Node
}

// DroppedByWorker says which variables and bindings a Worker on Node.js would lack, and is empty without any. Code that
// finds no REQUIRE_LOGIN, or no rate limiter, may well go on without.
func DroppedByWorker(dir string, f *api.Function) string {
	name, w, err := pack.ReadWrangler(dir)
	switch {
	case name == "" || !isFetchHandler(f):
		return ""
	case err != nil:
		return fmt.Sprintf("%s may have variables or bindings, but cannot be read: %v", name, err)
	case len(w.Bindings) > 0:
		return warning(name, w.Bindings, "Rubato has no such bindings: remove them, and call those services over HTTP")
	}
	return warning(name, unsetVariables(w, f), "The Worker would run without them: deploy with --build --runtime "+
		"workerd, set them with --env, or run rubato import "+filepath.Join(dir, name))
}

func ignoredByWorker(dir string, f *api.Function) string {
	name, w, err := pack.ReadWrangler(dir)
	if pack.HasOnlyCloudflareConfig(dir) {
		return "its settings are ignored: " + pack.NoCloudflareConfig
	}
	if name == "" || DroppedByWorker(dir, f) != "" {
		return ""
	}
	if err != nil {
		return fmt.Sprintf("the settings in %s are ignored, and cannot be listed: %v", name, err)
	}
	importable := unsetVariables(w, f)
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

// EnvironmentVariable selects one of Wrangler's environments.
const EnvironmentVariable = "CLOUDFLARE_ENV"

// selectsRE matches a script that selects an environment.
var selectsRE = regexp.MustCompile(`(?:\bwrangler\s(?:[^&|;]*\s)?(?:--env[ =]|-e )|\bCLOUDFLARE_ENV=)["']?[\w$]`)

// UnselectedEnvironment names the environments of a Worker on workerd that has its top-level settings without having
// asked for them. It is empty without any. isNeeded means that the project's own deploy script selects one.
func UnselectedEnvironment(dir string, f *api.Function) (message string, isNeeded bool) {
	var p struct{ Scripts map[string]string }
	_ = json.Unmarshal(read(dir, "package.json"), &p) // the build reports a malformed one
	name, w, _ := pack.ReadWrangler(dir)              // likewise
	_, isSelected := f.Env[EnvironmentVariable]
	if w == nil || len(w.Env) == 0 || !workerd.Runs(f) || isSelected || selectsRE.MatchString(p.Scripts["build"]) {
		return "", false
	}
	message = fmt.Sprintf("%s has the environments %.200q: select one with --env %s=NAME, or its top-level settings "+
		"with --env %[3]s= (app.yaml: the same under env)", name, slices.Sorted(maps.Keys(w.Env)), EnvironmentVariable)
	return message, selectsRE.MatchString(p.Scripts["deploy"])
}
