package pack

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

const (
	// nextManifest is in every Next.js build, and again in its standalone output.
	nextManifest = ".next/required-server-files.json"
	// nextStart begins the command of the standalone server, which listens on the address in HOSTNAME.
	nextStart = "HOSTNAME=0.0.0.0 node "
	// nextMemoryMB is the default for a Next.js server, which keeps its caches in memory and resizes images.
	nextMemoryMB = 512
)

// nextBuild is the standalone output of Next.js.
type nextBuild struct {
	project string // the directory in which "next build" ran
	app     string // the directory of server.js in the output; not its root in a monorepo
}

// findNextBuild recognizes a project with standalone output, and the directory of that output in its project.
func findNextBuild(dir string) (b nextBuild, ok bool) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return b, false
	}
	project, isOutput := strings.CutSuffix(dir, filepath.FromSlash("/.next/standalone"))
	var doc struct{ RelativeAppDir string }
	text, err := ReadFile(filepath.Join(project, nextManifest), api.MaxArtifactBytes)
	if err != nil || json.Unmarshal(text, &doc) != nil {
		return b, false
	}
	b = nextBuild{project, path.Clean(strings.ReplaceAll(doc.RelativeAppDir, `\`, "/"))}
	if !isOutput && !startsWithNext(project) {
		return b, false
	}
	return b, Exists(filepath.Join(b.output(), b.app, "server.js"))
}

// startsWithNext reports whether a project leaves its start to Next.js, and has no custom server.
func startsWithNext(project string) bool {
	// Without this file, there is no other start.
	text, _ := ReadFile(filepath.Join(project, "package.json"), api.MaxArtifactBytes)
	start := startScript(text)
	return !Exists(filepath.Join(project, "Procfile")) &&
		(start == "" || strings.HasPrefix(start, "next start") || strings.Contains(start, ".next/standalone"))
}

// Exists reports whether there is a file or a directory at a path.
func Exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func (b nextBuild) output() string { return filepath.Join(b.project, ".next", "standalone") }

// runs reports whether deploying dir with a command means the output. Another command may need the whole project.
func (b nextBuild) runs(dir, command string) bool {
	return command == "" || command == nextCommand(b.app) || !Exists(filepath.Join(dir, ".next", "standalone"))
}

// zipNext packs the output with the static files, which Next.js leaves outside for a CDN. The project's ignoreFile
// applies to it, since Next.js copies files such as .env.
func (a *Artifact) zipNext(b nextBuild, l *listing) error {
	if Exists(filepath.Join(b.project, ignoreFile)) {
		if err := l.readPatterns(tree{b.project, strings.TrimPrefix(path.Clean("/"+b.app), "/")}); err != nil {
			return err
		}
	}
	trees := []tree{{dir: b.output()}}
	for _, assets := range []string{".next/static", "public"} {
		if from := filepath.Join(b.project, assets); Exists(from) {
			trees = append(trees, tree{from, path.Join(b.app, assets)})
		}
	}
	err := a.zipTrees(l, trees...)
	a.Zip = true
	a.warnOuterPatterns(l, b.project)
	a.objectToPrivateFiles(l, b.project)
	a.warnConfidential()
	return err
}

// IsNextOutput reports whether a command starts the standalone output of Next.js, which includes its dependencies.
func IsNextOutput(command string) bool { return strings.HasPrefix(command, nextStart) }

// nextCommand starts the standalone server in a directory.
func nextCommand(dir string) string {
	return nextStart + shellWord(path.Join(dir, "server.js"))
}

// next recognizes Next.js in a package. Its standalone output has the project's package.json, whose "next start" does
// not work there.
func (a *Artifact) next(names map[string]*zip.File) error {
	if names[nextManifest] != nil {
		a.MemoryMB = nextMemoryMB
	}
	usesNext := strings.HasPrefix(a.Command, "next start")
	hasCLI := names["node_modules/.bin/next"] != nil
	switch {
	case names[nextManifest] != nil && names["server.js"] != nil && !hasCLI && (usesNext || a.Command == ""):
		a.useNext(".")
		if !hasDirectory(names, ".next/static") {
			a.warn("it has no .next/static, so pages lack their scripts and styles: deploy the project's directory, " +
				"or copy .next/static and public into the output")
		}
	case usesNext && !hasBuild(names):
		return fmt.Errorf("%w: this Next.js project is not built: set output: \"standalone\" in next.config, "+
			"then run npm install and npm run build", ErrUnclear)
	}
	return nil
}

// hasBuild reports whether there is a build of Next.js, in .next or in the directory that distDir names.
func hasBuild(names map[string]*zip.File) bool {
	for name := range names {
		if path.Base(name) == "BUILD_ID" {
			return true
		}
	}
	return false
}

// useNext starts the standalone server in a directory of the package.
func (a *Artifact) useNext(dir string) {
	a.Command = nextCommand(dir)
	a.Guessed = "the standalone output of Next.js: " + a.Command
}

// nextCache makes the standalone server cache in memory only. A package is read-only, so it would log an error for each
// image and each regenerated page.
func (a *Artifact) nextCache(names map[string]*zip.File) error {
	file, ok := strings.CutPrefix(a.Command, nextStart)
	if !ok || names[file] == nil {
		return nil
	}
	text, err := contentOf(names[file])
	if on := []byte(`"isrFlushToDisk":true`); bytes.Contains(text, on) {
		a.replace(file, bytes.Replace(text, on, []byte(`"isrFlushToDisk":false`), 1))
	}
	return err
}
