package importer

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/artifact/workerd"
	"github.com/rubato-faas/rubato/internal/cli/foreign"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

// fromWrangler translates the settings of a Cloudflare Worker, without those of its named environments.
func (a *application) fromWrangler(name string, content []byte) error {
	w, err := pack.ParseWrangler(name, content)
	if err != nil {
		return err
	}
	isStatic := w.Main == ""
	if isStatic && !slices.Contains(w.Others, "assets") {
		return errors.New("it has neither main nor assets")
	}
	f := &entry{name: validName(cmp.Or(w.Name, filepath.Base(a.dir)), "function")}
	f.set("path", ".")
	f.set("build", true)
	onWorkerd := isStatic || pack.SuitsWorkerd(a.dir)
	if onWorkerd {
		f.set("runtime", workerd.Name)
		w.Vars = nil // a copy would override their later changes
	}
	env := map[string]string{}
	for _, variable := range keys(w.Vars) {
		switch text, isText := w.Vars[variable].(string); {
		case !isText: // as text, false would be true
			a.note(needed, "vars."+variable, "left out: variables are text here, so the code must parse it, or "+
				"needs runtime: workerd")
		case !variableRE.MatchString(variable) || strings.ContainsRune(text, 0) ||
			api.CheckReservedEnv(api.RuntimeProcess, map[string]string{variable: ""}) != nil:
			a.note(needed, "vars."+variable, "left out: it is invalid, or the runtime sets it")
		default:
			env[variable] = text
		}
	}
	f.set("env", env)
	a.functions = []*entry{f}
	for _, trigger := range w.Triggers.Crons {
		cron, err := awsSchedule("cron(" + trigger + " *)") // Cloudflare numbers the days of the week as AWS does
		if err == nil {
			err = a.addSchedule(f.name, api.Schedule{Cron: cron, Function: f.name,
				Path: foreign.ScheduledPath(trigger)})
		}
		if err != nil {
			a.note(omitted, "triggers.crons", "left out: %s", input.Message(err))
		}
	}
	for _, key := range w.Others {
		switch {
		case !pack.AppliedOnWorkerd(key):
			a.note(needed, key, "Rubato has no such setting or service")
		case onWorkerd && key == "env":
			a.note(needed, key, "the function gets the top-level settings: to select an environment, add "+
				foreign.EnvironmentVariable+" to its env")
		case !onWorkerd:
			a.note(needed, key, "it applies only with runtime: workerd (deploy --build --runtime workerd)")
		}
	}
	return nil
}
