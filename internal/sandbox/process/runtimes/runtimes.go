// Package runtimes has the programs that run functions without a program of their own: handlers in Python and for
// Node.js. Each implements the AWS Lambda Runtime API for one handler. Others are web servers for WSGI and ASGI
// applications and for fetch handlers. The package also finds the interpreters on this machine. sandbox/process starts
// them; nothing else uses this package. It is safe for concurrent use.
package runtimes

import (
	"embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// kinds are the interpreters, by their names in api.Interpreters.
var kinds = map[string]struct {
	command string
	ask     []string // arguments that make the interpreter print its own path
	handler string   // the file that runs a handler
	server  string   // the file that runs an application as a web server
}{
	"python3": {"python3", []string{"-c", "import sys; print(sys.executable)"}, "python3.py", "app.py"},
	"nodejs":  {"node", []string{"-p", "process.execPath"}, "nodejs.mjs", "fetch.mjs"},
}

// sources are the programs and their modules. The names of Python modules begin with rubato_, so that they do not
// collide with those of a function.
//
//go:embed *.py *.mjs *.cjs php.ini
var sources embed.FS

// Write stores the programs in the directory dir.
func Write(dir string) error {
	files, err := sources.ReadDir(".")
	err = errors.Join(err, os.MkdirAll(dir, 0o755))
	for _, f := range files {
		source, readErr := sources.ReadFile(f.Name())
		err = errors.Join(err, readErr, os.WriteFile(filepath.Join(dir, f.Name()), source, 0o644))
	}
	if err != nil {
		return fmt.Errorf("runtimes write: %w", err)
	}
	return nil
}

// Command returns the arguments that run a handler, or an application as a web server, beginning with the interpreter's
// path. dir is the directory that Write has filled. ok is false if this machine has no such interpreter.
func Command(interpreter, dir string, memoryMB int, web bool) (args []string, ok bool) {
	path, ok := Found()[interpreter]
	args = []string{path}
	if interpreter == "nodejs" { // by default, it aborts when its heap reaches about half of the memory
		args = append(args, "--max-old-space-size="+strconv.Itoa(memoryMB))
	}
	p := kinds[interpreter].handler
	if web {
		p = kinds[interpreter].server
	}
	return append(args, filepath.Join(dir, p)), ok
}
