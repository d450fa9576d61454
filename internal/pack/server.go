package pack

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// OpenServer reads a web server: a program, or a folder or zip with the command that starts it. Without a command, it
// looks for one in Procfile and package.json, and then for an application that Rubato can serve.
func OpenServer(file, command string) (*Artifact, error) {
	content, err := read(file)
	if err != nil {
		return nil, err
	}
	a := &Artifact{Content: content, Zip: isZip(content), Command: command}
	if !a.Zip {
		if languageOf(file) == "" || bytes.HasPrefix(content, []byte("#!")) {
			if command != "" {
				return nil, fmt.Errorf("%w: %s: --command needs a folder or a zip", ErrUnclear, file)
			}
			return a, nil
		}
		if a.Content, err = zipFile(filepath.Base(file), content); err != nil {
			return nil, fmt.Errorf("pack %s: %w", file, err)
		}
		a.Zip = true
	}
	z, err := openZip(a.Content)
	if err == nil {
		err = a.lookForServer(z)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return a, nil
}

func (a *Artifact) lookForServer(z *zip.Reader) (err error) {
	names := map[string]*zip.File{}
	for _, f := range z.File {
		names[NameOf(f)] = f
	}
	if err = a.openLambda(names); err != nil {
		return err
	}
	if a.Command == "" && a.Handler == "" {
		if a.Command, a.Guessed, err = startOf(names); err != nil {
			return err
		}
	}
	if a.Command == "" && a.Handler == "" && names[Bootstrap] == nil {
		if err = a.application(names); err != nil {
			return err
		}
	}
	if a.Command == "" && a.Handler == "" && names[Bootstrap] == nil {
		return fmt.Errorf("%w: how does the web server start? Say it with --command, like --command \"node "+
			"server.js\", in a Procfile, or as the script start in package.json", ErrUnclear)
	}
	if a.Interpreter == "" {
		a.Interpreter = startedBy(a.Command)
	}
	if a.Arch, err = archOf(z); err == nil && a.Arch == "" {
		if f := names[path.Clean(firstWord(a.Command))]; f != nil && !f.Mode().IsDir() {
			a.Arch, err = machineOf(f)
		}
	}
	return err
}

// web is the line of a Procfile that starts its web server.
var web = regexp.MustCompile(`(?m)^web\s*:\s*(.+?)\s*$`)

// startOf returns the command that the files of other platforms name, and where it is from.
func startOf(names map[string]*zip.File) (command, from string, err error) {
	text, err := source(names["Procfile"])
	if err != nil {
		return "", "", err
	}
	if found := web.FindSubmatch(text); found != nil {
		command, from = string(found[1]), "Procfile"
	}
	if command == "" || command == "npm start" {
		text, err := source(names["package.json"])
		if err != nil {
			return "", "", err
		}
		var doc struct{ Scripts struct{ Start string } }
		if json.Unmarshal(text, &doc) == nil && doc.Scripts.Start != "" &&
			!strings.HasPrefix(doc.Scripts.Start, "wrangler") { // nodes have node, but not always npm
			command, from = doc.Scripts.Start, "package.json"
		}
	}
	if command != "" {
		from = fmt.Sprintf("%s starts a web server: %s", from, command)
	}
	return command, from, nil
}

// startedBy returns the interpreter that a command needs, if its first word tells.
func startedBy(command string) string {
	word := path.Base(firstWord(command))
	switch {
	case strings.HasPrefix(word, "python"), word == "gunicorn", word == "uvicorn", word == "flask":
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
