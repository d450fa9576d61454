package pack

import (
	"archive/zip"
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// olYAML is the file of an OpenLambda function.
type olYAML struct {
	Environment  map[string]string
	Triggers     map[string]yaml.Node
	ReuseSandbox yaml.Node            `yaml:"reuse-sandbox"`
	Others       map[string]yaml.Node `yaml:",inline"`
}

func (a *Artifact) openLambda(names map[string]*zip.File) error {
	return a.readOpenLambda(names, regexp.MustCompile(`(?m)^def\s+f\s*\(`), pythonAppRE)
}

// importedOpenLambda accepts an entry point from another module. That is weak evidence, so other kinds come first.
func (a *Artifact) importedOpenLambda(names map[string]*zip.File) error {
	const pattern = `(?m)^from\s+\S+\s+import\s*(?:\([^)]*|[^#\n]*)\b%s[ \t]*(?:[,)#\r]|$)|^%[1]s\s*=`
	binds := func(name string) *regexp.Regexp { return regexp.MustCompile(fmt.Sprintf(pattern, name)) }
	return a.readOpenLambda(names, binds("f"), binds("app"))
}

// readOpenLambda reads f.py with a function f or an application, and the settings in ol.yaml.
func (a *Artifact) readOpenLambda(names map[string]*zip.File, function, application *regexp.Regexp) error {
	var doc olYAML
	text, err := source(names["ol.yaml"])
	if err != nil {
		return err
	}
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return fmt.Errorf("ol.yaml: %w", err)
	}
	file := cmp.Or(doc.Environment["OL_ENTRY_FILE"], "f.py")
	if names[file] == nil {
		return nil
	}
	if text, err = source(names[file]); err != nil {
		return err
	}
	entry := cmp.Or(doc.Environment["OL_ASGI_ENTRY"], doc.Environment["OL_WSGI_ENTRY"], "f")
	if entry == "f" && !function.Match(text) {
		if entry = "app"; !application.Match(text) {
			return nil
		}
	}
	a.Interpreter, a.Handler, a.Env = Python, strings.TrimSuffix(file, ".py")+"."+entry, doc.Environment
	a.Guessed = "an OpenLambda function, " + a.Handler
	if entry == "f" {
		a.Concurrency = 1 // it takes one call at a time, so more calls need more sandboxes
	} else if doc.Environment["OL_ASGI_ENTRY"] == "" {
		a.Concurrency = 1 // it may not be thread-safe, since OpenLambda calls it serially
		a.warn("OpenLambda calls a WSGI application in the thread that imported it, but Rubato uses a thread for each " +
			"connection: open SQLite connections in the request. If it is thread-safe, raise --concurrency")
	}
	if names[".env"] != nil {
		a.Expects = append(a.Expects, Expectation{
			Key: "env-file", Stops: Always,
			Warning: "OpenLambda loads .env, but Rubato does not: deploy with --env-file, or list it in " + ignoreFile,
		})
	}
	a.reportIgnored(&doc)
	return nil
}

// reportIgnored names the keys of ol.yaml that have no effect, unless they ask for what happens anyway.
func (a *Artifact) reportIgnored(doc *olYAML) {
	var reuse bool
	if n := doc.ReuseSandbox; !n.IsZero() && (n.Decode(&reuse) != nil || !reuse) {
		a.Objections = append(a.Objections, "ol.yaml turns reuse-sandbox off, but a call would see what earlier ones "+
			"left in memory and in /tmp. If that does no harm, remove the key")
	}
	var ignored []string
	for _, key := range slices.Sorted(maps.Keys(doc.Triggers)) {
		switch entries := doc.Triggers[key].Content; key {
		case "cron", "kafka": // not a warning, because app.yaml may have the schedules and sources
			a.Guessed += ", without triggers." + key + " of ol.yaml, which rubato import ol.yaml translates"
		case "http":
			if len(entries) > 0 && !slices.ContainsFunc(entries, func(n *yaml.Node) bool {
				return at(n, "method").Value == "*"
			}) {
				a.Expects = append(a.Expects, Expectation{
					Key: "route", Warning: "triggers.http in ol.yaml is ignored: to allow only its methods, set " +
						"--route METHOD for each, or use rubato import ol.yaml",
				})
			}
		default:
			ignored = append(ignored, fmt.Sprintf("%.80q", "triggers."+key))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(doc.Others)) {
		ignored = append(ignored, fmt.Sprintf("%.80q", key))
	}
	if len(ignored) > 0 {
		a.warn("these keys of ol.yaml are ignored: %s", strings.Join(ignored, ", "))
	}
}
