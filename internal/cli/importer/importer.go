// Package importer translates the files of other platforms, those of AWS SAM, Wrangler and OpenLambda, into the file
// of "rubato apply", and lists what it cannot translate. "rubato import" calls it. It reads the project's directories,
// but writes nothing, runs nothing and does not contact a cluster. Import is safe for concurrent use.
package importer

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

// maxSourceBytes limits the file to translate, as CloudFormation does. A larger one is rejected.
const maxSourceBytes = 1 << 20

// sources are the files that Find looks for in a directory, the most likely first.
var sources = append([]string{"template.yaml", "template.yml", "template.json", "ol.yaml"}, pack.WranglerFiles...)

// Options are the user's choices.
type Options struct {
	// App names the application. The default is the name of the file's directory.
	App string
	// Parameters replace the defaults of a template's parameters.
	Parameters map[string]string
}

// Result is a translated file.
type Result struct {
	// Content is the application's file. Its paths are relative to the directory of the source. It is nil if no function
	// could be translated.
	Content []byte
	// Functions, Schedules and Sources are the names in Content.
	Functions, Schedules, Sources []string
	// Untranslated has a line for each thing that Content lacks, access control first. Content begins with them too.
	Untranslated []string
}

// Find returns the file to translate: path itself, or the one in that directory.
func Find(path string) (string, error) {
	if !isDir(path) {
		return path, nil
	}
	for _, name := range sources {
		if file := filepath.Join(path, name); pack.Exists(file) {
			return file, nil
		}
	}
	return "", input.Usage("%s has none of %s", path, strings.Join(sources, ", "))
}

// Import translates a file.
func Import(file string, o Options) (*Result, error) {
	content, err := pack.ReadFile(file, maxSourceBytes)
	if err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, err
	}
	a := &application{name: cmp.Or(o.App, validName(strings.ToLower(filepath.Base(dir)), "app")), dir: dir}
	if err := api.CheckName("app", a.name); err != nil {
		return nil, input.Usage("%s", input.Message(err))
	}
	r, err := a.translate(filepath.Base(file), content, o.Parameters)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return r, nil
}

// read tells the kinds of files apart by their names.
func (a *application) read(name string, content []byte, parameters map[string]string) error {
	isWorker := slices.Contains(pack.WranglerFiles, name)
	if (isWorker || name == "ol.yaml") && len(parameters) > 0 {
		return input.Usage("--parameter is only for templates")
	}
	if isWorker {
		return a.fromWrangler(name, content)
	}
	switch doc, err := decode(content); {
	case strings.HasPrefix(name, "serverless.") && doc["Resources"] == nil:
		return input.Usage("the Serverless Framework is not supported: deploy each of its functions with " +
			"rubato deploy NAME DIRECTORY --handler HANDLER")
	case err != nil:
		return err
	case name == "ol.yaml":
		return a.fromOpenLambda(doc)
	case doc["Resources"] == nil:
		return input.Usage("want an AWS SAM template, which has Resources, or a file named ol.yaml or wrangler.toml")
	default:
		return a.fromSAM(doc, parameters)
	}
}

func (a *application) translate(name string, content []byte, parameters map[string]string) (*Result, error) {
	if err := a.read(name, content, parameters); err != nil {
		return nil, err
	}
	r := &Result{Functions: names(a.functions), Schedules: names(a.schedules), Sources: names(a.sources)}
	slices.SortStableFunc(a.notes, func(x, y note) int { return cmp.Compare(x.rank, y.rank) })
	for _, n := range a.notes {
		r.Untranslated = append(r.Untranslated, n.text)
	}
	if len(a.functions) == 0 {
		return r, nil
	}
	var err error
	if r.Content, err = a.encode(name, r.Untranslated); err == nil && len(r.Content) > manifest.MaxBytes {
		err = errTooLarge
	}
	return r, err
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
