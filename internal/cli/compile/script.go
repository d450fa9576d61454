package compile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// script builds with the user's command, or else with the build script of package.json.
type script struct {
	node    nodePackage
	command string
}

func (s *script) String() string   { return cmp.Or(s.command, "npm run build") }
func (s *script) inputs() []string { return s.node.inputs() }

func (s *script) build(ctx context.Context, w *workspace, out *Result) error {
	_, err := w.once("script", func(string) error {
		if err := w.prepareNode(ctx, out); err != nil {
			return err
		}
		if err := s.run(ctx, w); err != nil || w.Output == "" {
			return err
		}
		return s.finishOutput(w, w.Output)
	})
	if err != nil {
		return err
	}
	if out.Path, out.Project = filepath.Join(w.project, w.Output), w.project; out.Path == w.project {
		s.describeProject(w, out)
	} else if exists(out.Path, nodeModules) {
		out.Project = ""
	}
	return nil
}

func (s *script) run(ctx context.Context, w *workspace) (err error) {
	if s.command == "" {
		err = w.runScript(ctx, w.project, "build")
	} else {
		programs := filepath.Join(w.project, nodeModules, ".bin") + string(os.PathListSeparator) + os.Getenv("PATH")
		err = w.run(ctx, s.command, w.project, []string{"PATH=" + programs}, shell(s.command)...)
	}
	if err == nil && w.Output == "" && exists(w.project, nitroOutput, nitroServer) {
		return s.finishOutput(w, nitroOutput)
	}
	return err
}

// finishOutput gives a directory that is packed alone what it had from the project around it.
func (s *script) finishOutput(w *workspace, output string) error {
	dir := filepath.Join(w.project, output)
	info, err := os.Lstat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the build has made no %s: correct --build-output", output)
	} else if err != nil || !info.IsDir() || dir == w.project {
		return err
	}
	if s.node.Type == "module" {
		err = markModule(dir)
	}
	outer, _ := pack.ReadFile(filepath.Join(w.project, pack.IgnoreFile), maxTextBytes) // it was read as a source
	own, _ := pack.ReadFile(filepath.Join(dir, pack.IgnoreFile), maxTextBytes)
	patterns := rebase(string(outer), filepath.ToSlash(filepath.Clean(output))) + string(own)
	return errors.Join(err, os.WriteFile(filepath.Join(dir, pack.IgnoreFile), []byte(patterns), 0o600))
}

// rebase returns a project's patterns for its directory dir: each as it is, and those that begin with dir without it.
func rebase(patterns, dir string) string {
	var out strings.Builder
	for line := range strings.FieldsFuncSeq(patterns, func(r rune) bool { return r == '\n' || r == '\r' }) {
		pattern, negated := strings.CutPrefix(line, "!")
		if inside, ok := strings.CutPrefix(strings.TrimPrefix(pattern, "/"), dir+"/"); ok && inside != "" {
			if line = "/" + inside; negated {
				line = "!" + line
			}
		}
		out.WriteString(line + "\n")
	}
	return out.String()
}

// Nitro, the server of Nuxt and others, makes an output with all that it needs.
const nitroOutput, nitroServer = ".output", "server/index.mjs"

// servers are the outputs of frameworks that have no start script, or one for development.
var servers = []struct{ uses, file, variables string }{
	{"@sveltejs/kit", "build/index.js", ""},
	{"astro", "dist/server/entry.mjs", "HOST=0.0.0.0 "},
}

// describeProject is for a build whose output is the whole project, unless its framework makes a smaller one.
func (s *script) describeProject(w *workspace, out *Result) {
	switch dir := w.project; {
	case w.Output == "" && exists(dir, nitroOutput, nitroServer):
		out.Path, out.Project, out.Start.Command = filepath.Join(dir, nitroOutput), "", "node "+nitroServer
		return
	case exists(dir, ".next", "standalone"): // package pack selects its parts
		return
	}
	out.Omit = leftovers(w.project)
	out.Handler = builtHandler(w.project, w.Handler)
	if exists(w.project, "Procfile") || exists(w.project, pack.Bootstrap) {
		return
	}
	for _, server := range servers {
		if !s.node.uses(server.uses) {
			continue
		} else if exists(w.project, server.file) {
			out.Start.Command = server.variables + "node " + server.file
			return
		} else if s.node.Scripts["start"] == "" && w.Handler == "" {
			out.Warnings = append(out.Warnings,
				fmt.Sprintf("the build has made no %s: configure the Node.js adapter of %s", server.file, server.uses))
		}
	}
	if out.Start.Command = s.node.Scripts["start:prod"]; s.node.Scripts["start"] == "" && out.Start.Command == "" {
		out.Start = builtStart(w.project)
	}
}

func isOutput(name string) bool { return slices.Contains(outputs, name) }

var javaScript = []string{".js", ".mjs", ".cjs"}

// builtHandler finds a handler that was named by its source, such as src/app.handler, in the usual outputs.
func builtHandler(project, handler string) string {
	file, _ := splitHandler(handler)
	if file == "" || findFile(project, file, javaScript) != "" {
		return ""
	}
	for _, dir := range outputs {
		for _, prefix := range []string{"", "src/"} {
			if findFile(project, path.Join(dir, strings.TrimPrefix(file, prefix)), javaScript) != "" {
				return path.Join(dir, strings.TrimPrefix(handler, prefix))
			}
		}
	}
	return ""
}

// builtStart looks for a handler or a server in the usual outputs.
func builtStart(project string) Start {
	for _, dir := range outputs {
		if exists(project, dir, "index.html") { // its scripts are for browsers
			continue
		}
		for _, name := range entryNames {
			file := findFile(project, path.Join(dir, name), javaScript)
			if file == "" {
				continue
			}
			if art, err := pack.Open(filepath.Join(project, file), pack.Node, ""); err == nil {
				return Start{Handler: path.Join(dir, art.Handler)}
			}
			if art, err := pack.OpenServer(filepath.Join(project, file), ""); err == nil && art.Handler != "" {
				return Start{Handler: file, Web: true}
			}
			if pack.IsAzureMain(project, file) { // package pack adds what starts it
				return Start{}
			}
			return Start{Command: "node " + file}
		}
	}
	return Start{}
}
