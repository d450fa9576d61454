package pack

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// OpenServer reads a web server: a program, or a directory or zip with the command that starts it. Without a command,
// it looks for one in Procfile and package.json, and then for a project or an application that Rubato can serve. omit
// is as for Open.
func OpenServer(file, command string, omit ...fs.FileInfo) (*Artifact, error) {
	return openServer(file, &Artifact{Command: command}, omit)
}

// OpenApplication reads a directory, zip or source file with an application that Rubato serves. handler names it.
func OpenApplication(file, handler string, omit ...fs.FileInfo) (*Artifact, error) {
	return openServer(file, &Artifact{Handler: handler}, omit)
}

func openServer(file string, a *Artifact, omit []fs.FileInfo) (_ *Artifact, err error) {
	if b, ok := findNextBuild(file); ok && a.Handler == "" && b.runs(file, a.Command) {
		err = a.zipNext(b, newListing(omit))
		a.Interpreter, a.MemoryMB = Node, nextMemoryMB
		if a.Command == "" {
			a.useNext(b.app)
		}
	} else {
		err = a.read(file, omit)
	}
	if err != nil {
		return nil, err
	}
	if !a.Zip {
		if a.Handler == "" && (languageOf(file) == "" || bytes.HasPrefix(a.Content, []byte("#!"))) {
			if a.Command != "" {
				return nil, fmt.Errorf("%w: %s: --command requires a directory or a zip", ErrUnclear, file)
			}
			return a, nil
		}
		if a.Content, err = zipFile(filepath.Base(file), a.Content); err != nil {
			return nil, fmt.Errorf("pack %s: %w", file, err)
		}
		a.Zip = true
	}
	z, err := openZip(a.Content)
	if err == nil {
		err = a.detectServer(z)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return a, nil
}

func namesOf(z *zip.Reader) map[string]*zip.File {
	names := map[string]*zip.File{}
	for _, f := range z.File {
		names[NameOf(f)] = f
	}
	return names
}

func (a *Artifact) detectServer(z *zip.Reader) (err error) {
	names := namesOf(z)
	switch {
	case a.Handler != "":
		err = a.namedApplication(names)
	case a.Command == "":
		err = a.findServer(names)
	}
	if err == nil && a.Command != "" {
		a.Command = quoteFactories(a.Command)
		a.Interpreter = cmp.Or(a.Interpreter, interpreterOf(a.Command))
		err = errors.Join(a.pipPrograms(names), a.nextCache(names))
	}
	a.findKeyed(names)
	a.warnStaticFiles(names)
	a.Stateful = statefulLibrary(names)
	if err == nil && a.Arch == "" {
		a.Arch, err = archOf(z)
	}
	if f := names[path.Clean(firstWord(a.Command))]; err == nil && a.Arch == "" && f != nil && !f.Mode().IsDir() {
		a.Arch, err = machineOf(f)
	}
	if err != nil {
		return err
	}
	return a.rewrite(z)
}

// findServer sets the command or the handler, from the first kind of project that matches the files.
func (a *Artifact) findServer(names map[string]*zip.File) error {
	kinds := []func(map[string]*zip.File) error{a.openLambda, a.declared}
	if names[Bootstrap] == nil {
		kinds = append(kinds, a.application, a.django, a.built, a.packagedApplication, a.importedOpenLambda,
			a.azureNode)
	}
	for _, detect := range kinds {
		if err := detect(names); err != nil || a.Command != "" || a.Handler != "" {
			return err
		}
	}
	switch {
	case names[Bootstrap] != nil:
		return nil
	case names["host.json"] != nil && names["function_app.py"] != nil:
		return fmt.Errorf("%w: Azure Functions' programming model for Python is not supported. Deploy a WSGI or ASGI "+
			"application with --web --handler MODULE.NAME, or use a custom handler", ErrUnclear)
	case names["host.json"] != nil:
		return cmp.Or(checkJSON(names["package.json"]), fmt.Errorf("%w: of Azure Functions, Rubato runs only custom "+
			"handlers (customHandler in host.json), and applications for Node.js with @azure/functions 4 (main in "+
			"package.json). To run a web server, use --command", ErrUnclear))
	}
	return cmp.Or(checkJSON(names["package.json"]), ErrNoServer) // it may have named the server
}

// declared reads the files in which a project says how it starts.
func (a *Artifact) declared(names map[string]*zip.File) (err error) {
	if names["Procfile"] == nil {
		if err = a.azure(names); err != nil || a.Command != "" || a.Handler != "" {
			return err
		}
	}
	if a.Command, a.Guessed, err = startCommand(names); err != nil {
		return err
	}
	return a.next(names)
}

// procfileWebRE matches the line of a Procfile that starts its web server.
var procfileWebRE = regexp.MustCompile(`(?m)^web\s*:\s*(.+?)\s*$`)

// startCommand returns the command that the files of other platforms name, and where it is from.
func startCommand(names map[string]*zip.File) (command, from string, err error) {
	text, err := source(names["Procfile"])
	if err != nil {
		return "", "", err
	}
	if found := procfileWebRE.FindSubmatch(text); found != nil {
		command, from = string(found[1]), "Procfile"
	}
	if command == "" || command == "npm start" {
		text, err := source(names["package.json"])
		if err != nil {
			return "", "", err
		}
		if start := startScript(text); start != "" { // nodes have node, but not always npm
			command, from = start, "package.json"
		} else if err := checkJSON(names["package.json"]); err != nil && command != "" {
			return "", "", err
		}
	}
	if command != "" {
		from = fmt.Sprintf("%s starts a web server: %s", from, command)
	}
	return command, from, nil
}

// startScript returns the start script of a package.json, unless it runs the emulator of another platform.
func startScript(text []byte) string {
	var doc struct{ Scripts struct{ Start string } }
	if json.Unmarshal(text, &doc) != nil || slices.Contains([]string{"wrangler", "func"}, firstWord(doc.Scripts.Start)) {
		return ""
	}
	return doc.Scripts.Start
}

// plainWord needs no quotes in a shell.
var plainWord = regexp.MustCompile(`^[\w./:,@+-]+$`)

// shellWord returns text as one word of a shell command.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return quoted(text)
}

func quoted(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// interpreterOf returns the interpreter that a command needs, judging by its first word.
func interpreterOf(command string) string {
	word := path.Base(firstWord(command))
	switch {
	case strings.HasPrefix(word, "python"), slices.Contains(pythonServers, word):
		return Python
	case word == "node", word == "npm", word == "npx":
		return Node
	}
	return ""
}

// firstWord returns the program of a command, without variables in front of it.
func firstWord(command string) string {
	for word := range strings.FieldsSeq(command) {
		if word != "exec" && !strings.Contains(word, "=") {
			return word
		}
	}
	return ""
}
