package importer

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/cli/install"
)

var handlerRE = regexp.MustCompile(`^[\w./-]{1,200}\.\w{1,50}$`)

// setCode adds the keys that say what to deploy, or says why the function cannot run here.
func (f *function) setCode() error {
	if isUnknown(f.properties) {
		return errors.New(reason(f.properties))
	}
	metadata := f.eval(at(f.doc, "Resources", f.id, "Metadata"))
	if f.get("PackageType") == "Image" {
		return f.setImage(metadata)
	}
	if f.get("InlineCode") != nil {
		return errors.New("move its InlineCode to a file, and name the directory in CodeUri")
	}
	dir, err := localPath("CodeUri", f.get("CodeUri"))
	if err != nil {
		return err
	}
	runtime, method := asText(f.get("Runtime")), asText(at(metadata, "BuildMethod"))
	switch interpreter, ok := pack.ParseRuntime(runtime); {
	case runtime == "":
		return fmt.Errorf("no Runtime: %s", reason(f.get("Runtime")))
	case interpreter != "":
		err = f.setSource(dir, interpreter, metadata)
	case ok || runtime == "go1.x":
		err = f.setProgram(dir, runtime == "go1.x" || method == "go1.x")
	default:
		return fmt.Errorf("the nodes have no runtime %s: build a container image, and name it with the key image", runtime)
	}
	if err != nil {
		return err
	}
	if method == "makefile" {
		f.notef(needed, "its Makefile is not run: if the code needs it, set build-command and build-output")
	}
	if !pack.Exists(f.path(dir)) {
		f.notef(needed, "its code is missing: there is no %s", dir)
	}
	return nil
}

// localPath cleans a property that names a directory or a zip. The default is the template's directory.
func localPath(property string, v any) (string, error) {
	switch text, ok := v.(string); {
	case isUnknown(v):
		return "", fmt.Errorf("no %s: %s", property, reason(v))
	case !ok && v != nil || strings.Contains(text, "://"):
		return "", fmt.Errorf("its %s is not a local path: download the code, and name its directory", property)
	default:
		return path.Clean(strings.ReplaceAll(text, `\`, "/")), nil
	}
}

// path resolves a path of the template.
func (a *application) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(a.dir, name)
}

func (f *function) setImage(metadata any) error {
	image := asText(f.get("ImageUri"))
	if image == "" || at(metadata, "Dockerfile") != nil {
		return errors.New("build its container image, and name it with the key image")
	}
	f.entry.set("image", image)
	return nil
}

// setSource is for a handler in Python, JavaScript or TypeScript.
func (f *function) setSource(dir, interpreter string, metadata any) error {
	handler := asText(f.get("Handler"))
	if strings.HasSuffix(handler, ".sh") {
		return errors.New("its Handler is a script, as for the Lambda Web Adapter: deploy it with the key command")
	}
	if !handlerRE.MatchString(handler) {
		return fmt.Errorf("no Handler: %s", reason(f.get("Handler")))
	}
	handler = path.Clean(handler)
	module := f.path(path.Join(dir, strings.TrimSuffix(handler, path.Ext(handler))))
	build := interpreter == pack.Node &&
		(at(metadata, "BuildMethod") == "esbuild" || pack.Exists(module+".ts") && !pack.Exists(module+".js"))
	if build {
		handler = entryHandler(handler, asList(at(metadata, "BuildProperties", "EntryPoints")))
		if rest := otherKeys(at(metadata, "BuildProperties"), "EntryPoints", "Minify", "Target", "Sourcemap", "Format",
			"OutExtension", "UseNpmCi", "External"); len(rest) > 0 {
			f.notef(ignored, "ignored in BuildProperties: %s", strings.Join(rest, ", "))
		}
	}
	f.entry.set("path", dir)
	f.entry.set("runtime", interpreter)
	f.entry.set("handler", handler)
	if build {
		f.entry.set("build", true)
		f.setBundle(at(metadata, "BuildProperties"))
	} else if declaresDependencies(f.path(dir), interpreter) {
		f.entry.set("install", true)
	}
	return nil
}

func (f *function) setBundle(properties any) {
	var external []string
	for _, v := range asList(at(properties, "External")) {
		if name := asText(v); name != "" {
			external = append(external, name)
		}
	}
	f.entry.set("build-external", external)
	if format := at(properties, "Format"); format == "esm" || format == "cjs" {
		f.entry.set("build-format", format)
	}
}

// entryHandler returns a handler with the directory of its entry point, which the output of esbuild lacks.
func entryHandler(handler string, entryPoints []any) string {
	function := path.Ext(handler)
	for _, v := range entryPoints {
		file := path.Clean(strings.ReplaceAll(asText(v), `\`, "/"))
		named := strings.TrimSuffix(file, path.Ext(file)) + function
		if strings.HasSuffix("/"+named, "/"+handler) && handlerRE.MatchString(named) {
			return named
		}
	}
	return handler
}

func declaresDependencies(dir, interpreter string) bool {
	p := install.Find(dir)
	if p == nil {
		return false
	}
	// A node_modules was installed for this machine, and another checkout lacks it.
	return p.Missing(interpreter) != "" ||
		interpreter == pack.Node && pack.Exists(filepath.Join(dir, "node_modules")) &&
			pack.Exists(filepath.Join(dir, "package.json"))
}

// setProgram is for Go, and for custom runtimes.
func (f *function) setProgram(dir string, isGo bool) error {
	named := path.Join(dir, cmp.Or(asText(f.get("Handler")), pack.Bootstrap))
	switch {
	case isGo && hasGoFiles(f.path(named)):
		dir = named
		fallthrough
	case hasGoFiles(f.path(dir)):
		f.entry.set("path", dir)
		f.entry.set("build", true)
	case pack.Exists(f.path(path.Join(dir, pack.Bootstrap))) || path.Ext(dir) == ".zip":
		f.entry.set("path", dir)
		if handler := asText(f.get("Handler")); handlerRE.MatchString(handler) { // the runtime reads _HANDLER
			f.entry.set("handler", handler)
		}
	case isGo && pack.Exists(f.path(named)) && !isDir(f.path(named)): // it is built
		f.entry.set("path", named)
	case isGo:
		f.entry.set("path", dir)
		f.entry.set("build", true)
		if isDir(f.path(dir)) {
			f.notef(needed, "%s has no Go files: set path to the directory of the main package", dir)
		}
	default:
		return fmt.Errorf("%s has no %s: build it, and name it with the key path", dir, pack.Bootstrap)
	}
	return nil
}

func hasGoFiles(dir string) bool {
	if !isDir(dir) {
		return false
	}
	found, _ := fs.Glob(os.DirFS(dir), "*.go") // the pattern is valid
	return len(found) > 0
}

// setLayers translates the layers that the template has as they are to be deployed.
func (f *function) setLayers() {
	var layers []string
	for _, v := range asList(f.get("Layers")) {
		u, _ := v.(unknown)
		content, err := localPath("ContentUri", f.eval(at(f.doc, "Resources", u.resource, "Properties", "ContentUri")))
		switch {
		case at(f.doc, "Resources", u.resource, "Type") != layerType:
			f.notef(needed, "layer %s left out: it is in AWS", cmp.Or(asText(v), u.why))
		case err != nil:
			f.notef(needed, "layer %s left out: %v", u.resource, err)
		case at(f.doc, "Resources", u.resource, "Metadata", "BuildMethod") != nil:
			f.notef(needed, "layer %s left out: build it, and name the result with the key layer", u.resource)
		case len(layers) == api.MaxLayers-1: // dependencies take one
			f.notef(needed, "layer %s left out: the function has too many", u.resource)
		default:
			layers = append(layers, content)
		}
	}
	f.entry.set("layer", layers)
}
