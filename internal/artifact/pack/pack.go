// Package pack turns a program, a source file, a directory or a zip into the artifact of a function, and detects how to
// run it. The command rubato deploy uses it. Gateways and nodes check zips with it. Nothing here depends on a cluster.
package pack

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// The interpreters, as functions name them.
const (
	Python = "python3"
	Node   = "nodejs"
)

// ErrUnclear means that the content does not say how to run it. The user must specify it.
var ErrUnclear = errors.New("cannot tell how to run it")

// ErrNoServer is the ErrUnclear of content in which nothing looks like a web server.
var ErrNoServer = fmt.Errorf(`%w: no start command for the web server. Set one with --command (--command "node `+
	`server.js"), in a Procfile, or as the start script in package.json. For a Python application, use --web `+
	"--handler MODULE.NAME", ErrUnclear)

// Artifact is what is deployed.
type Artifact struct {
	Content []byte
	// Zip: the content is a zip, in which a program or a handler runs. Otherwise it is one file.
	Zip bool
	// Interpreter and Handler are empty for programs.
	Interpreter, Handler string
	// Env are variables that the content asks for.
	Env map[string]string
	// Command starts a web server in a zip, see OpenServer.
	Command string
	// Arch is the architecture of the native code in a zip, named as in Go; empty if there is none.
	Arch string
	// Guessed describes what was detected in the content, like "python3 runs app.handler"; empty if nothing was.
	Guessed string
	// Warnings say what will not work as its author may expect, and what to do.
	Warnings []string
	// Objections say why it must not be deployed, and what to do.
	Objections []string
	// Expects are settings that the files of another platform ask for. They are not applied.
	Expects []Expectation
	// Missing names a Python package that the content needs to start, but does not have.
	Missing string
	// Stateful names the feature that fails unless all calls reach one process; empty if none is known.
	Stateful string
	// Forwarded has all functions of an Azure custom handler that gets requests unchanged, unless it is an MCP server.
	Forwarded []Forwarded
	// Keyed are Azure functions that need a key there, which nothing checks here. Only custom handlers have routes.
	Keyed []Forwarded
	// AzureApplication: it has an application of Azure's Node.js model v4, whatever runs it.
	AzureApplication bool
	// Azure is nil unless it is such an application, or a custom handler.
	Azure *AzureSettings
	// Timers are those of an Azure application for Node.js.
	Timers []Timer
	// MemoryMB and Concurrency are defaults that suit the content; 0 if it has none.
	MemoryMB, Concurrency int

	replaced map[string][]byte // see replace
}

// Expectation is a setting that the content needs to work as on its own platform.
type Expectation struct {
	// Key names the setting, like "event-format". It is empty if there is none.
	Key string
	// Warning is for a user who has not set it.
	Warning string
	// Stops says when the deployment must stop instead.
	Stops Danger
}

// Danger says when it does harm to deploy without a setting.
type Danger int

// The dangers. The zero value is none.
const (
	IfPublic Danger = iota + 1
	Always
)

// warn adds a warning, unless it is there.
func (a *Artifact) warn(format string, args ...any) {
	if w := fmt.Sprintf(format, args...); !slices.Contains(a.Warnings, w) {
		a.Warnings = append(a.Warnings, w)
	}
}

// Open reads the file, directory or zip at path. interpreter and handler are the user's settings; each can be empty.
// The files and directories in omit are left out of a directory.
func Open(path, interpreter, handler string, omit ...fs.FileInfo) (*Artifact, error) {
	if _, ok := findNextBuild(path); ok && interpreter == "" && handler == "" { // its node_modules is not worth packing
		return nil, fmt.Errorf("%s: %w: a Next.js project is a web server: use --web", path, ErrUnclear)
	}
	a := &Artifact{Interpreter: interpreter, Handler: handler}
	err := a.read(path, omit)
	if err != nil {
		return nil, err
	}
	if !a.Zip {
		named := languageOf(path) != "" && !bytes.HasPrefix(a.Content, []byte("#!"))
		if interpreter == "" && handler == "" && !named {
			return a, nil
		}
		if a.Content, err = zipFile(filepath.Base(path), a.Content); err != nil {
			return nil, fmt.Errorf("pack %s: %w", path, err)
		}
		a.Zip = true
	}
	if err := a.detect(); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	a.Expects = TemplateExpects(path, a.Handler)
	return a, nil
}

// detect determines how to run a zip.
func (a *Artifact) detect() error {
	z, err := openZip(a.Content)
	if err != nil {
		return err
	}
	unclear := a.guess(z)
	if unclear != nil {
		content, dir, err := unwrap(z)
		if err != nil || dir == "" {
			return errors.Join(unclear, err)
		}
		if z, err = openZip(content); err != nil {
			return err
		}
		if err := a.guess(z); err != nil {
			return err
		}
		a.Content, a.Guessed = content, cmp.Or(a.Guessed, "it runs "+a.Handler)+" in the directory "+dir
	}
	a.findKeyed(namesOf(z))
	a.Arch, err = archOf(z)
	return err
}

// read sets Content to a file, or to a directory as a zip.
func (a *Artifact) read(path string, omit []fs.FileInfo) error {
	st, err := os.Stat(path)
	if err == nil && st.IsDir() {
		l := newListing(omit)
		err = a.zipTrees(l, tree{dir: path})
		a.warnOuterPatterns(l, path)
		a.objectToPrivateFiles(l, path)
	} else if err == nil {
		a.Content, err = ReadFile(path, api.MaxArtifactBytes)
	}
	if err != nil {
		return fmt.Errorf("read artifact: %w", err)
	}
	a.Zip = isZip(a.Content)
	a.warnConfidential()
	return nil
}

// isZip also recognizes a zip without files.
func isZip(content []byte) bool {
	return bytes.HasPrefix(content, []byte("PK\x03\x04")) || bytes.HasPrefix(content, []byte("PK\x05\x06"))
}

// languageOf returns the interpreter for a source file, by its extension.
func languageOf(name string) string {
	switch filepath.Ext(name) {
	case ".py":
		return Python
	case ".js", ".mjs", ".cjs":
		return Node
	}
	return ""
}

// ParseRuntime also accepts AWS Lambda's runtime names, like python3.12, nodejs22.x and provided.al2023. Functions run
// on the interpreter that a node has, whatever its version. ok is false for other names.
func ParseRuntime(name string) (interpreter string, ok bool) {
	switch {
	case name == Python || strings.HasPrefix(name, "python3."):
		return Python, true
	case strings.HasPrefix(name, Node):
		return Node, true
	case strings.HasPrefix(name, "provided"):
		return "", true
	}
	return "", false
}
