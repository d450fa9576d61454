package pack

import (
	"archive/zip"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Azure's host keeps visitors from functions that need a key, or that have no HTTP trigger. A project can also start
// without the adapters that do its work: from a Procfile, a command or a handler. So this file reads host.json in any
// case.

// Forwarded is a function of a custom handler that gets requests unchanged.
type Forwarded struct {
	Name string
	// Routes are values of api.Extras.Routes for its HTTP trigger, if it has one.
	Routes []string
	// Enabled: it has an HTTP trigger, and neither its function.json nor .funcignore disables it.
	Enabled bool
}

// keyedRE matches the settings of a trigger that needs a key, in the Node.js model v4.
var keyedRE = regexp.MustCompile("(?i)\\bauthLevel[\"']?\\s*:\\s*[\"'`](?:function|admin)")

// findKeyed sets Forwarded, Keyed, Azure and AzureApplication. Call it once it is known how the content starts.
func (a *Artifact) findKeyed(names map[string]*zip.File) {
	if names["host.json"] == nil {
		return
	}
	text, _ := source(names["package.json"]) // a node reports a damaged file
	if _, main := azureMain(text); main != nil {
		a.AzureApplication = true
		a.findKeyedModules(names)
	}
	var host azureHost
	text, _ = source(names["host.json"])
	if UnmarshalJSONC(text, &host) != nil && decodeJSON(text, &host) != nil {
		if len(azureFunctionFiles(names)) > 0 {
			a.Expects = append(a.Expects, Expectation{Stops: IfPublic,
				Warning: "host.json cannot be read, so it is unknown which functions need a key: correct it"})
		}
		return
	}
	if host.CustomHandler != nil || a.Handler == AzureNodeHandler {
		a.readHostSettings(text, &host)
	}
	if host.CustomHandler == nil {
		return
	}
	isIgnored := funcIgnored(names)
	if level := host.CustomHandler.HTTP.DefaultAuthorizationLevel; host.isMCP() && !strings.EqualFold(level, "anonymous") {
		a.Keyed = append(a.Keyed, Forwarded{Name: "host.json (customHandler.http.defaultAuthorizationLevel)"})
	}
	for _, file := range azureFunctionFiles(names) {
		f := Forwarded{Name: path.Dir(NameOf(file))}
		trigger, _ := new(Artifact).azureFunction(file, host.prefix(), true) // a disabled one may be invalid
		if trigger != nil {
			f.Routes = trigger.routes()
			f.Enabled = !trigger.disabled && !isIgnored(NameOf(file))
		}
		if f.Enabled && trigger.needsKey {
			a.Keyed = append(a.Keyed, f)
		}
		if a.Handler != azureHandler && !host.isMCP() {
			a.Forwarded = append(a.Forwarded, f)
		}
	}
}

// findKeyedModules adds the modules that ask for a key to Keyed, unless the adapter runs them, which checks it.
func (a *Artifact) findKeyedModules(names map[string]*zip.File) {
	if a.Handler == AzureNodeHandler {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if languageOf(name) != Node || strings.Contains("/"+name, "/node_modules/") {
			continue
		}
		if text, _ := contentOf(names[name]); keyedRE.Match(text) { // a node reports a damaged file
			a.Keyed = append(a.Keyed, Forwarded{Name: name})
		}
	}
}
