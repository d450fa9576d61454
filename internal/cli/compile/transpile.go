package compile

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

import esbuild "github.com/evanw/esbuild/pkg/api"

// importedDir has the modules that a server imports, but that are neither its sources nor installed for the nodes.
const importedDir = "_imported"

var (
	// unservedRE matches sources that a server loads only by importing them.
	unservedRE = regexp.MustCompile(`\.(?:d|test|spec)\.\w+$|(?:^|/)(?:\.|__tests__/)|^(?:tests?|e2e)/|^[^/]*\.config\.`)
	// importRE matches a module's name with what precedes it, as esbuild prints them.
	importRE = regexp.MustCompile(`\b(from |import ` +
		`|import\(|require\(|require\.resolve\(|__rubatoRequire\()"([^"\\\n]+)"`)
	// sourceNameRE matches the end of a string that names TypeScript files, and builtNameRE one for JavaScript files.
	sourceNameRE = regexp.MustCompile("\\.[cm]?ts[\"'`]")
	builtNameRE  = regexp.MustCompile("[\"'`*]\\.[cm]?js[\"'`]")
	shebangRE    = regexp.MustCompile(`\A#!.*\n`)
)

// Each kind of module gets the names of the other, if it uses them. Preludes take no line of their own.
var (
	moduleNames = map[string]string{
		"require": "__rubatoRequire", "__filename": "__rubatoFile", "__dirname": "__rubatoDir",
	}
	scriptNames = map[string]string{"import.meta": "__rubatoMeta"}
)

const (
	modulePrelude = `import {createRequire as __rubatoCreate} from "node:module"; ` +
		`import {fileURLToPath as __rubatoPath} from "node:url"; ` +
		`const __rubatoRequire = __rubatoCreate(import.meta.url), __rubatoFile = __rubatoPath(import.meta.url), ` +
		`__rubatoDir = __rubatoPath(new globalThis.URL(".", import.meta.url)).slice(0, -1); `
	scriptPrelude = `"use strict"; const __rubatoMeta = {filename: module.filename, dirname: module.path, ` +
		`url: module.require("node:url").pathToFileURL(module.filename).href}; `
)

// transpiler gives a server one JavaScript file for each source, at the same path. So it finds the files beside its
// modules, and modules by listing directories. Imports are resolved as for a bundle, and rewritten for Node.js.
type transpiler struct {
	node          *nodePackage
	root, project string // as in workspace, without symbolic links
	out           string
	external      []string
	resolve       func(string, esbuild.ResolveOptions) esbuild.ResolveResult

	modules  map[string]*module // by source
	outputs  map[string]string  // sources, by module.output
	queue    []*module
	warnings []string
}

// module is a source file, and its output relative to transpiler.out.
type module struct {
	source, output string
	isESM          bool
}

// transpile writes the server to out, and returns the output of its entry.
func (b *bundle) transpile(w *workspace, out string) (entry string, warnings []string, err error) {
	t := &transpiler{
		node: &b.node, root: realPath(w.root), project: realPath(w.project), out: out, external: w.External,
		modules: map[string]*module{}, outputs: map[string]string{},
	}
	var others []string
	for _, file := range slices.Sorted(maps.Keys(w.sources.files)) {
		name := relative(realPath(w.Dir), file)
		if filepath.IsLocal(name) && isTypeScript(name) && !unservedRE.MatchString(name) {
			others = append(others, name)
		}
	}
	// esbuild lends its resolver only to a plugin of a running build.
	options := nodeOptions(t.project)
	options.Bundle, options.Conditions, options.MainFields = true, []string{}, []string{"main", "module"}
	options.Plugins = []esbuild.Plugin{{Name: "transpile", Setup: func(build esbuild.PluginBuild) {
		build.OnStart(func() (esbuild.OnStartResult, error) {
			t.resolve = build.Resolve
			entry, err = t.run(b.entry, others)
			return esbuild.OnStartResult{}, nil
		})
	}}}
	result := esbuild.Build(options)
	return entry, t.warnings, cmp.Or(err, errorOf(result.Errors))
}

// run fails for an error in what the entry imports. The other sources may not be meant for the server.
func (t *transpiler) run(entry string, others []string) (string, error) {
	main := t.add(filepath.Join(t.project, entry), true)
	if err := t.drain(); err != nil {
		return "", err
	}
	var failed []string
	for _, name := range others {
		t.add(filepath.Join(t.project, name), main.isESM)
		if t.drain() != nil {
			failed = append(failed, name)
		}
	}
	if len(failed) > 0 {
		t.warnings = append(t.warnings, fmt.Sprintf("%d sources that %s does not import cannot be built, such as %s",
			len(failed), entry, failed[0]))
	}
	return main.output, nil
}

func (t *transpiler) drain() (first error) {
	for len(t.queue) > 0 {
		m := t.queue[0]
		t.queue = t.queue[1:]
		first = cmp.Or(first, t.write(m))
	}
	return first
}

func relative(dir, file string) string {
	rel, _ := filepath.Rel(dir, file) // both are absolute, or both are relative
	return filepath.ToSlash(rel)
}

func isData(file string) bool { return path.Ext(file) == ".json" || path.Ext(file) == ".txt" }

// isESM reports whether Node.js takes a file for an ES module.
func isESM(file string) bool {
	switch filepath.Ext(file) {
	case ".mts", ".mjs":
		return true
	case ".cts", ".cjs", ".json":
		return false
	}
	dir := above(filepath.Dir(file), packageJSON)
	return dir != "" && !strings.Contains(relative(dir, file), nodeModules+"/") && readPackage(dir).Type == "module"
}

var exportRE = regexp.MustCompile(`(?m)^export\s+(?:default|const|function|class|\{|\*)`)

// isForBundlers reports whether a file is an ES module, although its package does not say so.
func isForBundlers(file string) bool {
	text, _ := pack.ReadFile(file, maxTextBytes) // esbuild reports what it cannot read
	return filepath.Ext(file) == ".js" && !isESM(file) && exportRE.Match(text)
}

// add returns the module of a file, which it queues if it is new. fromESM means that no require asks for it.
func (t *transpiler) add(file string, fromESM bool) *module {
	if m := t.modules[file]; m != nil {
		return m
	}
	m := &module{source: file, isESM: isESM(file)}
	name := relative(t.project, file)
	if ext := path.Ext(name); filepath.IsLocal(name) && !strings.Contains(name, nodeModules+"/") && !isData(name) {
		m.output = strings.TrimSuffix(name, ext) + strings.NewReplacer("t", "j", "x", "").Replace(ext)
	} else {
		m.isESM = fromESM && (m.isESM || isTypeScript(name) || isData(name) || isForBundlers(file))
		// Packing would leave out directories with the names of package managers.
		name = strings.NewReplacer("../", "", nodeModules+"/", "_/").Replace(relative(t.root, file))
		m.output = path.Join(importedDir, name) + map[bool]string{true: ".mjs", false: ".cjs"}[m.isESM]
	}
	t.modules[file] = m
	t.queue = append(t.queue, m)
	return m
}

func (t *transpiler) write(m *module) error {
	if other := t.outputs[m.output]; other != "" {
		return fmt.Errorf("both %s and %s would become %s", other, m.source, m.output)
	}
	t.outputs[m.output] = m.source
	text, imports, err := t.convert(m)
	if err != nil {
		return err
	}
	text = importRE.ReplaceAllStringFunc(text, func(match string) string {
		found := importRE.FindStringSubmatch(match)
		syntax, name := found[1], found[2]
		if !imports[name] && !strings.HasPrefix(syntax, "__rubato") { // it is in a string
			return match
		}
		name, failed := t.rewrite(m, syntax, name)
		err = cmp.Or(err, failed)
		return syntax + strconv.Quote(name)
	})
	if err != nil {
		return err
	}
	if !strings.HasPrefix(m.output, importedDir) && sourceNameRE.MatchString(text) && !builtNameRE.MatchString(text) {
		t.warnings = append(t.warnings, relative(t.project, m.source)+" names .ts files, which are .js files after "+
			"the build")
	}
	file := filepath.Join(t.out, m.output)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	_ = os.Remove(file) // an asset, which may be a link
	return os.WriteFile(file, []byte(text), 0o600)
}

// convert returns a module as JavaScript, and the names that it imports.
func (t *transpiler) convert(m *module) (text string, imports map[string]bool, _ error) {
	options, prelude := nodeOptions(t.project), scriptPrelude
	options.EntryPoints, options.Outfile = []string{m.source}, filepath.Join(t.out, m.output)
	options.KeepNames, options.Metafile, options.Define = isTypeScript(m.source), true, scriptNames
	options.Supported = map[string]bool{"import-attributes": false, "import-assertions": false} // data becomes modules
	if m.isESM {
		options.Format, options.Define, prelude = esbuild.FormatESModule, moduleNames, modulePrelude
	}
	result := esbuild.Build(options)
	if err := errorOf(result.Errors); err != nil {
		return "", nil, err
	}
	var meta struct {
		Outputs map[string]struct{ Imports []struct{ Path string } }
	}
	if err := json.Unmarshal([]byte(result.Metafile), &meta); err != nil {
		return "", nil, err
	}
	imports = map[string]bool{}
	for _, output := range meta.Outputs {
		for _, i := range output.Imports {
			imports[i.Path] = true
		}
	}
	text = shebangRE.ReplaceAllString(string(result.OutputFiles[0].Contents), "")
	if strings.Contains(text, "__rubato") {
		text = prelude + text
	}
	return text, imports, nil
}

// rewrite returns the name under which the output of m finds a module. syntax is as in importRE.
func (t *transpiler) rewrite(m *module, syntax, name string) (string, error) {
	kind, requires := esbuild.ResolveJSImportStatement, strings.Contains(strings.ToLower(syntax), "require")
	if requires {
		kind = esbuild.ResolveJSRequireCall
	}
	options := esbuild.ResolveOptions{Importer: m.source, ResolveDir: filepath.Dir(m.source), Kind: kind}
	found := t.resolve(name, options)
	if len(found.Errors) > 0 && requires { // the source may import a package that only has ES modules
		options.Kind = esbuild.ResolveJSImportStatement
		found = t.resolve(name, options)
	}
	switch {
	case found.External, slices.Contains(t.external, packageOf(name)):
		return name, nil
	case len(found.Errors) > 0 && strings.HasSuffix(syntax, "("): // it may be optional
		return name, nil
	case len(found.Errors) > 0:
		return "", errorOf(found.Errors)
	}
	if installed := t.installedName(name, found.Path); installed != "" && loadsAsItIs(found.Path, requires) {
		return installed, nil
	}
	target := t.add(found.Path, !requires)
	if requires && target.isESM || path.Ext(found.Path) == ".css" {
		return "", fmt.Errorf("%s needs %s in a way that Node.js %s lacks", m.source, found.Path, oldestNode)
	}
	return "./" + relative(path.Dir(m.output), target.output), nil
}

func loadsAsItIs(file string, requires bool) bool {
	switch {
	case isTypeScript(file), isForBundlers(file):
		return false
	case requires:
		return !isESM(file)
	}
	return !isData(file)
}

// installedName returns how Node.js finds a file of a production dependency, or "" for any other file.
func (t *transpiler) installedName(name, file string) string {
	pkg := packageOf(name)
	dir := installedDir(t.project, pkg)
	switch {
	case !t.node.needs(pkg) || dir == "" || !contains(dir, file):
		return ""
	case name == pkg || readPackage(dir).Exports != nil:
		return name
	}
	return pkg + "/" + relative(dir, file) // with its extension
}

// packageOf returns the package of a name such as @scope/package/file.
func packageOf(name string) string {
	parts := strings.Split(name, "/")
	if strings.HasPrefix(name, "@") && len(parts) > 1 {
		return parts[0] + "/" + parts[1]
	}
	return parts[0]
}
