package pack

import (
	"archive/zip"
	"embed"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/base/bom"
)

// azureNodeAdapter does the work of Azure's host and worker for the Node.js programming model v4. It ships in the
// package as a fetch handler, so that nodes of any release can run it.
//
//go:embed azurenode
var azureNodeAdapter embed.FS

// AzureNodeHandler is the adapter's first file.
const AzureNodeHandler = "rubato_azure.mjs"

// Timer is a timer trigger that was found in the source of an Azure application.
type Timer struct {
	// Name is empty unless it is a string literal. The same holds for Schedule, which is in NCRONTAB or a %VARIABLE%.
	Name, Schedule string
}

// azureMain returns the pattern of the files that register an application's functions. It returns nil unless
// package.json is that of an application of the model v4, and has no start script of its own.
func azureMain(packageJSON []byte) (glob string, pattern *regexp.Regexp) {
	var doc struct {
		Main                          string
		Scripts                       struct{ Start string }
		Dependencies, DevDependencies map[string]string
	}
	if json.Unmarshal(packageJSON, &doc) != nil || doc.Main == "" {
		return "", nil
	}
	const library = "@azure/functions"
	version := doc.Dependencies[library] + doc.DevDependencies[library]
	startsOtherwise := doc.Scripts.Start != "" && firstWord(doc.Scripts.Start) != "func"
	if version == "" || oldVersionRE.MatchString(version) || startsOtherwise {
		return "", nil
	}
	return doc.Main, globRegexp(cleanGlob(doc.Main))
}

func cleanGlob(glob string) string { return path.Clean(strings.ReplaceAll(glob, `\`, "/")) }

// maxExpansions limits the work for the braces of a pattern. Beyond it, files load in the order of their names.
const maxExpansions = 1000

var bracesRE = regexp.MustCompile(`\{[^{}]*\}`)

// literalsFirst orders files as Azure loads them: first those that the pattern names without a wildcard, in its order.
func literalsFirst(files []string, glob string) {
	patterns := []string{cleanGlob(glob)}
	for i := 0; i < len(patterns) && len(patterns) < maxExpansions; {
		p := patterns[i]
		at := bracesRE.FindStringIndex(p)
		if at == nil {
			i++
			continue
		}
		var expanded []string
		for choice := range strings.SplitSeq(p[at[0]+1:at[1]-1], ",") {
			expanded = append(expanded, p[:at[0]]+choice+p[at[1]:])
		}
		patterns = slices.Replace(patterns, i, i+1, expanded...)
	}
	rank := func(file string) int {
		if i := slices.Index(patterns, file); i >= 0 {
			return i
		}
		return len(patterns)
	}
	slices.SortStableFunc(files, func(a, b string) int { return rank(a) - rank(b) })
}

// oldVersionRE matches a range of npm that begins below 4. Those versions have only types.
var oldVersionRE = regexp.MustCompile(`^[~^=v\s]*[0-3](?:\.|$)`)

// globRegexp translates a pattern such as src/{index.js,functions/**/*.js}. Unbalanced braces match nothing.
func globRegexp(glob string) *regexp.Regexp {
	translated := strings.NewReplacer(`\*\*/`, `(?:.*/)?`, `\*\*`, `.*`, `\*`, `[^/]*`, `\?`, `[^/]`,
		`\{`, `(?:`, `\}`, `)`, `,`, `|`).Replace(regexp.QuoteMeta(glob))
	pattern, err := regexp.Compile("^(?:" + translated + ")$")
	if err != nil {
		return regexp.MustCompile(`^$`)
	}
	return pattern
}

// azureMainIn is azureMain for a directory, which must also have a host.json.
func azureMainIn(dir string) *regexp.Regexp {
	if !Exists(filepath.Join(dir, "host.json")) {
		return nil
	}
	text, _ := ReadFile(filepath.Join(dir, "package.json"), maxSourceBytes) // without one, it is no such project
	_, main := azureMain(bom.Decode(text))
	return main
}

// serverRE matches code that may start a web server.
var serverRE = regexp.MustCompile(`\.listen\(|\bPORT\b`)

// IsAzureMain reports whether a file of the project in dir registers Azure functions, and starts no server.
func IsAzureMain(dir, file string) bool {
	main := azureMainIn(dir)
	if main == nil || !main.MatchString(file) {
		return false
	}
	text, _ := ReadFile(filepath.Join(dir, file), maxSourceBytes) // the caller has found it
	return !serverRE.Match(text)
}

// azureNode reads an application of Azure's Node.js model v4. Its functions are known only once its code runs.
func (a *Artifact) azureNode(names map[string]*zip.File) error {
	text, err := source(names["package.json"])
	if err != nil {
		return err
	}
	glob, main := azureMain(text)
	if main == nil || names["host.json"] == nil {
		return nil
	}
	var host azureHost
	if text, err = source(names["host.json"]); err != nil {
		return err
	}
	if err := UnmarshalJSONC(text, &host); err != nil {
		return fmt.Errorf("%w: host.json: %w", ErrUnclear, err)
	}
	var files []string
	var modules []string
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if languageOf(name) == Node && !strings.Contains("/"+name, "/node_modules/") {
			modules = append(modules, name)
		}
	}
	off := ignoredEntries(names, modules)
	for _, name := range modules {
		isEntry := main.MatchString(name)
		if slices.Contains(off, name) {
			if isEntry {
				a.warn("%s is not loaded, since .funcignore lists it", name)
			}
			continue
		}
		if isEntry {
			files = append(files, name)
		}
		a.findTimers(names[name])
	}
	if len(files) == 0 {
		return fmt.Errorf("%w: no JavaScript file matches %s, which is main in package.json, and is not in "+
			".funcignore", ErrUnclear, glob)
	}
	literalsFirst(files, glob)
	a.omitLocalSettings(names)
	a.Interpreter = Node
	a.Handler = AzureNodeHandler
	a.Guessed = "an Azure Functions application for Node.js: " + glob
	return a.addAzureAdapter(host.forAdapter(map[string]any{"files": files, "prefix": host.prefix()}))
}

func (a *Artifact) addAzureAdapter(settings map[string]any) error {
	entries, err := azureNodeAdapter.ReadDir("azurenode")
	if err != nil {
		return err
	}
	for _, e := range entries {
		content, err := azureNodeAdapter.ReadFile("azurenode/" + e.Name())
		if err != nil {
			return err
		}
		a.replace(e.Name(), content)
	}
	text, err := json.Marshal(settings)
	a.replace("rubato_azure.json", text)
	return err
}

var (
	// timerRE matches the start of app.timer("name", {...}), and scheduleRE the first schedule after it.
	timerRE    = regexp.MustCompile("\\bapp\\.timer\\(\\s*(?:[\"'`]([\\w-]+)[\"'`]\\s*,)?")
	scheduleRE = regexp.MustCompile("\\bschedule\\s*[:,]\\s*(?:[\"'`]([\\w%*/,:. -]+)[\"'`])?")
)

// findTimers is only for advice, so it may miss a timer.
func (a *Artifact) findTimers(f *zip.File) {
	text, _ := contentOf(f) // a node reports a damaged file
	starts := timerRE.FindAllSubmatchIndex(text, -1)
	for i, start := range starts {
		end := len(text)
		if i+1 < len(starts) {
			end = starts[i+1][0]
		}
		timer := Timer{Name: string(timerRE.Expand(nil, []byte("$1"), text, start))}
		if schedule := scheduleRE.FindSubmatch(text[start[1]:end]); schedule != nil {
			timer.Schedule = string(schedule[1])
		}
		if !slices.Contains(a.Timers, timer) {
			a.Timers = append(a.Timers, timer)
		}
	}
}
