package pack

import (
	"archive/zip"
	"fmt"
	"path"
	"regexp"
	"strings"
)

// Applications that Rubato serves itself.
var (
	// fetchHandlerRE matches a module with a fetch handler, as in Cloudflare Workers, Deno, Bun and Hono.
	fetchHandlerRE = regexp.MustCompile(`(?m)^export\s+default\b|^export\s*\{[^}]*\bas\s+default\b|` +
		`\baddEventListener\(\s*["']fetch`)
	// pythonAppRE matches a WSGI or ASGI application, as in Flask, Django or FastAPI.
	pythonAppRE = regexp.MustCompile(`(?m)^(?:async\s+)?(?:def\s+)?(app|application)\s*(?:[=(]|:[^=\n]*=)`)
)

// modules are the usual paths of modules with a fetch handler, the most likely first.
var modules = []string{
	"worker.js", "worker.mjs", "_worker.js", "src/worker.js", "src/index.js", "src/index.mjs", "index.js", "index.mjs",
	"main.js", "main.mjs", "server.js", "server.mjs", "app.js", "app.mjs",
}

// pythonPrograms are the usual files of Python applications, the most likely first.
var pythonPrograms = []string{"app.py", "wsgi.py", "asgi.py", "main.py", "application.py", "server.py"}

// application looks for an application in the usual files. A single file can have any name.
func (a *Artifact) application(names map[string]*zip.File) error {
	scripts, programs := modules, pythonPrograms
	if main := wranglerMain(func(name string) ([]byte, error) { return source(names[name]) }); main != "" {
		scripts = []string{main}
	}
	if len(names) == 1 {
		for name := range names {
			scripts, programs = []string{name}, []string{name}
		}
	}
	for _, c := range []struct {
		files       []string
		interpreter string
		pattern     *regexp.Regexp
	}{{scripts, Node, fetchHandlerRE}, {programs, Python, pythonAppRE}} {
		for _, file := range c.files {
			if languageOf(file) != c.interpreter {
				continue
			}
			text, err := source(names[file])
			if err != nil {
				return err
			}
			found := c.pattern.FindSubmatch(text)
			if found == nil {
				continue
			}
			a.Interpreter, a.Handler = c.interpreter, file
			if c.interpreter == Python {
				a.Handler = strings.TrimSuffix(file, ".py") + "." + string(found[1])
			}
			a.Guessed = fmt.Sprintf("%s serves %s", c.interpreter, a.Handler)
			return nil
		}
	}
	return a.script(names)
}

// namedApplication checks the application that the user named: a module with a fetch handler, like src/worker.js, or
// MODULE.NAME in Python, also written as for gunicorn: MODULE:NAME, or MODULE:NAME(ARGUMENTS) for a factory.
func (a *Artifact) namedApplication(names map[string]*zip.File) error {
	if file := path.Clean(a.Handler); languageOf(file) == Node && names[file] != nil {
		a.Interpreter, a.Handler = Node, file
		return nil
	}
	handler, call := cutFactory(a.Handler)
	handler = strings.Replace(handler, ":", ".", 1)
	name := path.Ext(handler)
	module := strings.ReplaceAll(strings.TrimSuffix(handler, name), ".", "/")
	file := pythonModule(names, module)
	if file == nil || !pythonName.MatchString(name) || name == ".py" {
		return fmt.Errorf("%w: --handler %s is not in the package: want MODULE.NAME of a Python application, like "+
			"shop.web.app, or a JavaScript file with a fetch handler", ErrUnclear, a.Handler)
	}
	if call == "" { // flask takes the name of a factory alone
		text, _ := source(file) // the interpreter reports what it cannot read
		if factory, required := findFactory(text); factory == name[1:] && required == "" {
			call = "()"
		}
	}
	call, err := storedCall(call)
	a.Interpreter, a.Handler = Python, handler+call
	return err
}

// pythonName is the last part of MODULE.NAME.
var pythonName = regexp.MustCompile(`^\.\w+$`)

// listenRE matches a script that is a web server itself.
var listenRE = regexp.MustCompile(`\.listen\(|\bserve(?:_forever)?\(|\.run\(`)

// script finds a single script that is a web server.
func (a *Artifact) script(names map[string]*zip.File) error {
	if len(names) != 1 {
		return nil
	}
	for name, f := range names {
		text, err := source(f)
		if err != nil {
			return err
		}
		program := map[string]string{Node: "node", Python: "python3"}[languageOf(name)]
		if program != "" && listenRE.Match(text) {
			a.Command = program + " " + name
			a.Guessed = "detected a web server: " + a.Command
		}
	}
	return nil
}
