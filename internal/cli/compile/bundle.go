package compile

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	esbuild "github.com/evanw/esbuild/pkg/api"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/bom"
)

// bundle builds a handler or a Worker into one file, as AWS SAM and Wrangler do. For a server, see transpiler.
type bundle struct {
	node  nodePackage
	entry string // relative to the project, with slashes
	// export is the handler's function, such as ".handler". It is empty for a module with a fetch handler.
	export string
	named  bool // by Request.Handler
	server bool // the entry listens by itself
	legacy bool // see Request.Legacy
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

func (b *bundle) isModule(format string) bool {
	switch ext := path.Ext(b.entry); {
	case b.export == "" && !b.server:
		return true
	case format != "":
		return format == FormatESM
	default:
		return ext == ".mts" || ext == ".mjs" || b.node.Type == "module" && ext != ".cts" && ext != ".cjs"
	}
}

// bundled describes an output. It is stored beside it, so that each deployment has the warnings.
type bundled struct {
	File string
	// Installs means that it needs the production dependencies.
	Installs bool
	Warnings []string
}

func (b *bundle) build(ctx context.Context, w *workspace, out *Result) (err error) {
	if w.Legacy != nil {
		b.legacy, err = w.Legacy()
		if err != nil {
			return err
		}
	}
	step := fmt.Sprint(b.entry, b.export == "", b.server, b.legacy, w.Format, w.External)
	out.Path, err = w.once(step, func(dir string) error {
		if err := w.prepareNode(ctx, out); err != nil {
			return err
		}
		made, err := b.write(w, dir)
		if err != nil {
			return err
		}
		text, _ := json.Marshal(made) // has only strings and a Boolean
		return os.WriteFile(dir+".json", text, 0o600)
	})
	if err != nil {
		return err
	}
	var made bundled
	text, err := os.ReadFile(out.Path + ".json")
	if err := cmp.Or(err, json.Unmarshal(text, &made)); err != nil {
		return err
	}
	switch {
	case b.server:
		out.Start.Command, out.Omit = "node "+made.File, leftovers(out.Path)
	case b.export == "":
		out.Start = Start{Handler: made.File, Web: true}
	default:
		out.Start.Handler = strings.TrimSuffix(made.File, path.Ext(made.File)) + b.export
	}
	if b.named {
		out.Handler = out.Start.Handler
	}
	if made.Installs {
		out.Project = w.project
	}
	out.Warnings = slices.Concat(out.Warnings, made.Warnings, b.ignored(w))
	return nil
}

// write makes the output in dir.
func (b *bundle) write(w *workspace, dir string) (made bundled, err error) {
	if b.server && !b.legacy {
		if err := copyAssets(w, dir, bundledRE); err != nil {
			return made, err
		}
		made.File, made.Warnings, err = b.transpile(w, dir)
		if err == nil {
			made.Installs = len(b.node.Dependencies)+len(b.node.OptionalDependencies) > 0
			return made, nil
		}
		made.Warnings = []string{"the server is bundled into one file, so __dirname and import.meta are those of " +
			b.entry + " in all modules, and none can be loaded by listing a directory. The cause: " +
			w.explain(err).Error()}
		if err := os.RemoveAll(dir); err != nil {
			return made, err
		}
	}
	if b.server {
		if err := copyAssets(w, dir, bundledRE); err != nil {
			return made, err
		}
	}
	err = b.esbuild(w, dir, &made)
	return made, err
}

const metadataAdvice = `esbuild ignores emitDecoratorMetadata: add a "build" script that runs tsc, and `

// emitsMetadata returns the emitDecoratorMetadata that a tsconfig.json sets or inherits, or nil. seen ends cycles.
func emitsMetadata(file string, seen map[string]bool) *bool {
	var c struct {
		Extends         any // a name or a list
		CompilerOptions struct{ EmitDecoratorMetadata *bool }
	}
	text, _ := pack.ReadFile(file, maxTextBytes) // it is optional
	if err := pack.UnmarshalJSONC(bom.Decode(text), &c); err != nil || seen[file] {
		return nil
	}
	seen[file] = true
	emits := c.CompilerOptions.EmitDecoratorMetadata
	bases, _ := c.Extends.([]any)
	for _, base := range slices.Backward(append(bases, c.Extends)) { // the last one wins
		if name, ok := base.(string); ok {
			emits = cmp.Or(emits, emitsMetadata(findBase(filepath.Dir(file), name), seen))
		}
	}
	return emits
}

// findBase returns the file that a tsconfig.json in dir extends, by its path or in a package, or "".
func findBase(dir, name string) string {
	if !strings.HasPrefix(name, ".") {
		name = path.Join(nodeModules, name)
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		for _, suffix := range []string{".json", "/tsconfig.json", ""} {
			if exists(dir, name+suffix) {
				return realPath(filepath.Join(dir, name+suffix))
			}
		}
	}
	return ""
}

// ignored warns of what the project's own runner would do, and esbuild does not.
func (b *bundle) ignored(w *workspace) (warnings []string) {
	emits := emitsMetadata(filepath.Join(w.project, "tsconfig.json"), map[string]bool{})
	losesMetadata := isTypeScript(b.entry) && emits != nil && *emits
	if !b.server {
		if losesMetadata {
			return []string{metadataAdvice + "name the compiled file with --handler"}
		}
		return nil
	}
	words := strings.Fields(b.node.Scripts["start"])
	flags := slices.DeleteFunc(slices.Clone(words[1:len(words)-1]), func(flag string) bool {
		return slices.Contains(harmlessFlags, flag)
	})
	if len(flags) > 0 {
		warnings = append(warnings, "ignored in the start script: "+strings.Join(flags, " ")+
			". Pass a file of variables with deploy's --env-file, and flags of Node.js with --env NODE_OPTIONS=FLAGS")
	}
	if words[0] == "ts-node" && losesMetadata {
		warnings = append(warnings, metadataAdvice+`a "start:prod" script that runs its output with node`)
	}
	return warnings
}

// harmlessFlags of a start script only say how to run TypeScript.
var harmlessFlags = []string{
	"--esm", "--files", "--swc", "--transpile-only", "--no-cache", "--no-warnings", "--import=tsx",
	"--experimental-strip-types", "--experimental-transform-types",
}

// commonJS gives the CommonJS packages in an ES module what they expect.
const commonJS = `import {createRequire as __rubatoRequire} from "node:module";
import {fileURLToPath as __rubatoPath} from "node:url";
globalThis.require ??= __rubatoRequire(import.meta.url);
globalThis.__filename ??= __rubatoPath(import.meta.url);
globalThis.__dirname ??= __rubatoPath(new URL(".", import.meta.url)).slice(0, -1);`

// oldestNode is the version of Debian 12.
const oldestNode = "18"

func nodeOptions(project string) esbuild.BuildOptions {
	return esbuild.BuildOptions{
		AbsWorkingDir: project, Format: esbuild.FormatCommonJS, LogLevel: esbuild.LogLevelSilent,
		Platform: esbuild.PlatformNode, Engines: []esbuild.Engine{{Name: esbuild.EngineNode, Version: oldestNode}},
	}
}

// esbuild writes the bundle.
func (b *bundle) esbuild(w *workspace, dir string, made *bundled) error {
	options, ext := nodeOptions(w.project), ".js"
	if b.isModule(w.Format) {
		options.Format, options.Banner, ext = esbuild.FormatESModule, map[string]string{"js": commonJS}, ".mjs"
	}
	native := nativeDependencies(w.project, !b.legacy)
	made.File = strings.TrimSuffix(b.entry, path.Ext(b.entry)) + ext
	made.Installs = len(native) > 0 || slices.ContainsFunc(w.External, b.node.needs)
	options.EntryPoints, options.Outfile = []string{"./" + b.entry}, filepath.Join(dir, made.File)
	options.Write, options.Bundle, options.KeepNames = true, true, !b.legacy
	options.External = slices.Concat(native, w.External)
	result := esbuild.Build(options)
	if len(result.Warnings) > 0 {
		made.Warnings = append(made.Warnings, formatMessages(result.Warnings, esbuild.WarningMessage))
	}
	err := errorOf(result.Errors)
	if err != nil && strings.Contains(err.Error(), "as external") {
		return fmt.Errorf("%w\nto leave a package out of the bundle, use --build-external PACKAGE", err)
	}
	return err
}

func errorOf(messages []esbuild.Message) error {
	if len(messages) == 0 {
		return nil
	}
	return errors.New(formatMessages(messages, esbuild.ErrorMessage))
}

func formatMessages(messages []esbuild.Message, kind esbuild.MessageKind) string {
	const most = 5
	texts := esbuild.FormatMessages(messages[:min(len(messages), most)], esbuild.FormatMessagesOptions{Kind: kind})
	return "esbuild:\n" + strings.TrimSpace(strings.Join(texts, ""))
}
