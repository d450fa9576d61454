package compile

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	esbuild "github.com/evanw/esbuild/pkg/api"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// bundle builds a handler, a Worker or a server into one file, as AWS SAM and Wrangler do.
type bundle struct {
	node  nodePackage
	entry string // relative to the project, with slashes
	// export is the handler's function, such as ".handler". It is empty for a module with a fetch handler.
	export string
	named  bool // by Request.Handler
	server bool // the entry listens by itself
}

var (
	typeScript = []string{".ts", ".mts", ".cts", ".tsx"}
	// entryNames are the usual base names of entry points, the most likely first.
	entryNames = []string{"index", "app", "main", "handler", "server", "lambda", "worker"}

	handlerRE = regexp.MustCompile(`\bexport\s+(?:async\s+)?(?:function|const|let|var)\s+(handler|lambdaHandler)\b|` +
		`\bexport\s*\{[^}]*\b(handler|lambdaHandler)\b`)
	fetchRE  = regexp.MustCompile(`(?m)^export\s+default\b`)
	serverRE = regexp.MustCompile(`^(?:tsx|ts-node|node)(?: +--\S+)* +([\w./-]+\.[cm]?ts)$`)
	// bundledRE matches the sources of a bundle.
	bundledRE = regexp.MustCompile(`\.(?:[cm]?ts|tsx)$`)
)

func isTypeScript(file string) bool { return slices.Contains(typeScript, path.Ext(file)) }

// findFile returns the name with the first of these extensions that a directory has, or "".
func findFile(dir, name string, extensions []string) string {
	for _, ext := range extensions {
		if filepath.IsLocal(name) && exists(dir, name+ext) {
			return path.Clean(name + ext)
		}
	}
	return ""
}

// splitHandler splits src/app.handler into src/app and .handler. A file, such as worker.ts, has no export.
func splitHandler(handler string) (file, export string) {
	dir, base := path.Split(handler)
	if ext := path.Ext(base); isTypeScript(base) || slices.Contains(javaScript, ext) {
		return strings.TrimSuffix(handler, ext), ""
	}
	name, export, ok := strings.Cut(base, ".")
	if !ok {
		return "", ""
	}
	return dir + name, "." + export
}

// namedBundle finds the source that the user or Wrangler's settings name.
func namedBundle(dir string, node nodePackage, handler string) *bundle {
	file, export := splitHandler(handler)
	if entry := findFile(dir, file, typeScript); entry != "" {
		return &bundle{node: node, entry: entry, export: export, named: true}
	}
	main := pack.WranglerMain(dir)
	isSource := isTypeScript(main) || node.Scripts["build"] == ""
	if isSource && filepath.IsLocal(main) && exists(dir, main) {
		built, _ := splitHandler(main)
		return &bundle{node: node, entry: main, named: built == file}
	}
	return nil
}

// guessBundle takes the TypeScript file that the start script runs. Otherwise it looks for a handler in the usual
// files, and then for a fetch handler. With another start script, a default export is probably a framework's plugin.
func guessBundle(dir string, node nodePackage) (worker *bundle) {
	start := node.Scripts["start"]
	if found := serverRE.FindStringSubmatch(start); found != nil && filepath.IsLocal(found[1]) && exists(dir, found[1]) {
		return &bundle{node: node, entry: path.Clean(found[1]), server: true}
	}
	for _, under := range []string{".", "src"} {
		for _, name := range entryNames {
			entry := findFile(dir, path.Join(under, name), typeScript)
			if entry == "" {
				continue
			}
			text, _ := pack.ReadFile(filepath.Join(dir, entry), maxTextBytes) // then it has no handler
			if found := handlerRE.FindSubmatch(text); found != nil {
				return &bundle{node: node, entry: entry, export: "." + string(found[1]) + string(found[2])}
			} else if worker == nil && start == "" && fetchRE.Match(text) {
				worker = &bundle{node: node, entry: entry}
			}
		}
	}
	return worker
}

func (b *bundle) String() string   { return "esbuild" }
func (b *bundle) inputs() []string { return b.node.inputs() }

func (b *bundle) isModule() bool {
	ext := path.Ext(b.entry)
	return b.export == "" && !b.server || ext == ".mts" || b.node.Type == "module" && ext != ".cts"
}

func (b *bundle) build(ctx context.Context, w *workspace, out *Result) (err error) {
	base := strings.TrimSuffix(b.entry, path.Ext(b.entry))
	file := base + ".js"
	if b.isModule() {
		file = base + ".mjs"
	}
	out.Path, err = w.once(file, func(dir string) error {
		if err := w.prepareNode(ctx, out); err != nil {
			return err
		}
		if b.server {
			if err := copyAssets(w, dir, bundledRE); err != nil {
				return err
			}
		}
		return b.esbuild(w.project, filepath.Join(dir, file), out)
	})
	switch {
	case b.server:
		out.Start.Command, out.Omit = "node "+file, leftovers(out.Path)
	case b.export == "":
		out.Start = Start{Handler: file, Web: true}
	default:
		out.Start.Handler = base + b.export
	}
	if b.named {
		out.Handler = out.Start.Handler
	}
	if len(b.native(w.project)) > 0 {
		out.Project = w.project
	}
	return err
}

// commonJS gives the CommonJS packages in an ES module what they expect.
const commonJS = `import {createRequire as __rubatoRequire} from "node:module";
import {fileURLToPath as __rubatoPath} from "node:url";
globalThis.require ??= __rubatoRequire(import.meta.url);
globalThis.__filename ??= __rubatoPath(import.meta.url);
globalThis.__dirname ??= __rubatoPath(new URL(".", import.meta.url)).slice(0, -1);`

// oldestNode is the version of Debian 12.
const oldestNode = "18"

func (b *bundle) esbuild(project, file string, out *Result) error {
	options := esbuild.BuildOptions{
		AbsWorkingDir: project, EntryPoints: []string{"./" + b.entry}, Outfile: file, Write: true, Bundle: true,
		Platform: esbuild.PlatformNode, Engines: []esbuild.Engine{{Name: esbuild.EngineNode, Version: oldestNode}},
		Format: esbuild.FormatCommonJS, External: b.native(project), LogLevel: esbuild.LogLevelSilent,
	}
	if b.isModule() {
		options.Format, options.Banner = esbuild.FormatESModule, map[string]string{"js": commonJS}
	}
	result := esbuild.Build(options)
	format := func(messages []esbuild.Message, kind esbuild.MessageKind) string {
		const most = 5
		texts := esbuild.FormatMessages(messages[:min(len(messages), most)], esbuild.FormatMessagesOptions{Kind: kind})
		return "esbuild:\n" + strings.TrimSpace(strings.Join(texts, ""))
	}
	if len(result.Errors) > 0 {
		return errors.New(format(result.Errors, esbuild.ErrorMessage))
	}
	if len(result.Warnings) > 0 {
		out.Warnings = append(out.Warnings, format(result.Warnings, esbuild.WarningMessage))
	}
	return nil
}

// native returns the dependencies that load machine code. They cannot be bundled, so they are installed for the nodes.
func (b *bundle) native(project string) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(b.node.Dependencies)) {
		for dir := project; dir != filepath.Dir(dir); dir = filepath.Dir(dir) { // a workspace has them at its root
			if installed := filepath.Join(dir, nodeModules, name); exists(installed) {
				if isNative(realPath(installed)) {
					names = append(names, name)
				}
				break
			}
		}
	}
	return names
}

func isNative(dir string) (found bool) {
	for name := range readPackage(dir).OptionalDependencies { // one for each platform
		found = found || strings.Contains(name, "linux")
	}
	_ = filepath.WalkDir(dir, func(file string, _ fs.DirEntry, _ error) error { // esbuild reports what it cannot read
		if found = found || filepath.Ext(file) == ".node" || filepath.Base(file) == "binding.gyp"; found {
			return fs.SkipAll
		}
		return nil
	})
	return found
}
