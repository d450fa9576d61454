package pack

import (
	"archive/zip"
	"bytes"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// djangoSettings is where manage.py names the settings, like mysite.settings.
var djangoSettings = regexp.MustCompile(`DJANGO_SETTINGS_MODULE["']\s*,\s*["']([\w.]+)["']`)

// django finds the application of a project that "django-admin startproject" made: it is beside the settings.
func (a *Artifact) django(names map[string]*zip.File) error {
	text, err := source(names["manage.py"])
	if err != nil || !bytes.Contains(text, []byte("DJANGO_SETTINGS_MODULE")) {
		return err
	}
	dir := "."
	if found := djangoSettings.FindSubmatch(text); found != nil {
		dir = strings.ReplaceAll(string(found[1]), ".", "/")
	}
	for ; dir != "." && dir != "/"; dir = path.Dir(dir) {
		for _, module := range []string{dir + "/wsgi", dir + "/asgi"} {
			if names[module+".py"] != nil {
				a.Interpreter, a.Handler = Python, strings.ReplaceAll(module, "/", ".")+".application"
				a.Guessed = "a Django project: python3 serves " + a.Handler
				a.warnDjango(names)
				return nil
			}
		}
	}
	return fmt.Errorf("%w: this Django project has no wsgi.py next to its settings: specify its application, such as "+
		"--web --handler mysite.wsgi.application", ErrUnclear)
}

func (a *Artifact) warnDjango(names map[string]*zip.File) {
	if names["django/__init__.py"] == nil {
		a.Missing = "django"
	}
	if names["db.sqlite3"] != nil {
		a.warn("db.sqlite3 is read-only in a function, so writes and logins fail: use a database server. Only " +
			"rubato dev writes to a temporary copy")
	}
}

var (
	staticRootRE  = regexp.MustCompile(`(?m)^STATIC_ROOT\s*=[^#\n]*`)
	pathLiteralRE = regexp.MustCompile(`["']([\w./-]+)["']`)
)

// warnStaticFiles looks for STATIC_ROOT beside the settings, and in the directories above them. Directories with that
// name elsewhere do not count: Django itself has a "static" and a "staticfiles".
func (a *Artifact) warnStaticFiles(names map[string]*zip.File) {
	if names["manage.py"] == nil {
		return
	}
	all := slices.Sorted(maps.Keys(names))
	for _, name := range all {
		if !strings.Contains(name, "settings") || path.Ext(name) != ".py" {
			continue
		}
		text, _ := source(names[name]) // Python reports what it cannot read
		root := staticRoot(text)
		collected := func(file string) bool {
			parent, _, found := strings.Cut("/"+file, "/"+root+"/")
			return found && strings.HasPrefix("/"+name, parent+"/")
		}
		if root != "" && !slices.ContainsFunc(all, collected) {
			a.warn("the package has no %s, so static files fail without DEBUG: run python manage.py collectstatic, "+
				"and deploy again", root)
			return
		}
	}
}

// staticRoot returns the relative path to which Django's collectstatic copies files, or "" if the settings have none.
func staticRoot(settings []byte) string {
	line := string(staticRootRE.Find(settings))
	root := ""
	for _, literal := range pathLiteralRE.FindAllStringSubmatch(line, -1) {
		root = path.Join("/", root, literal[1])
	}
	if strings.Contains(line, "env") { // the function's variables decide
		return ""
	}
	return strings.TrimPrefix(root, "/")
}

// pythonServers are the usual programs in the Procfile of a Python application. Each has the name of its package.
var pythonServers = []string{"gunicorn", "uvicorn", "flask", "hypercorn", "daphne", "granian", "fastapi"}

// pipShebang matches the shebang that pip writes: the path of the Python that ran pip, or a shell that starts it.
var pipShebang = regexp.MustCompile(`\A#!(?:/\S*/python[\d.]*\n|/bin/sh\n'''exec' .*python.*\n' '''\n)`)

// portableShebang starts the node's Python.
const portableShebang = "#!/usr/bin/env python3\n"

// pipPrograms makes the programs that "pip install -t ." has put into bin run with the node's Python.
func (a *Artifact) pipPrograms(names map[string]*zip.File) error {
	program := firstWord(a.Command)
	if slices.Contains(pythonServers, program) && names["bin/"+program] == nil {
		a.Missing = program
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		const maxScriptBytes = 1 << 20 // larger files are not pip's scripts
		f := names[name]
		if path.Dir(name) != "bin" || !f.Mode().IsRegular() || f.UncompressedSize64 > maxScriptBytes {
			continue
		}
		text, err := contentOf(f)
		if err != nil {
			return err
		}
		// pip's programs call the entry point of a package. Other scripts may mean the interpreter that they name.
		if pipShebang.Match(text) && bytes.Contains(text, []byte("\n    sys.exit(")) {
			text = pipShebang.ReplaceAllLiteral(text, []byte(portableShebang))
			a.replace(name, text)
		}
		if bytes.HasPrefix(text, []byte(portableShebang)) && (name == "bin/"+program || name == path.Clean(program)) {
			a.Interpreter = Python
		}
	}
	return nil
}
