// Package foreign reads the files that configure a project for other platforms, and says which of their settings a
// function does not get. It applies none of them; package importer translates some. It works from lists of harmless
// keys, so it also names those that it does not know. It is safe for concurrent use.
package foreign

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/artifact/workerd"
	"github.com/rubato-faas/rubato/internal/base/bom"
)

// maxBytes limits a file. A larger one counts as missing.
const maxBytes = 1 << 20

// Ignored returns a warning for each file in dir with settings that the version lacks.
func Ignored(dir string, f *api.Function) []string {
	all := []string{
		ignoredByWorker(dir, f), ignoredProcesses(dir), ignoredHooks(dir, f), ignoredServerless(dir),
	}
	return slices.DeleteFunc(all, func(warning string) bool { return warning == "" })
}

// read returns a file as UTF-8, or nothing.
func read(dir, name string) []byte {
	content, _ := pack.ReadFile(filepath.Join(dir, name), maxBytes) // most projects lack it
	return bom.Decode(content)
}

var plainKeyRE = regexp.MustCompile(`^[\w.$-]{1,100}$`)

// warning lists keys, or is empty without any.
func warning(file string, keys []string, advice string) string {
	if len(keys) == 0 {
		return ""
	}
	for i, key := range keys {
		if !plainKeyRE.MatchString(key) {
			keys[i] = fmt.Sprintf("%.100q", key)
		}
	}
	return fmt.Sprintf("ignored in %s: %s. %s", file, strings.Join(keys, ", "), advice)
}

var processRE = regexp.MustCompile(`(?m)(?:^|\r)([\w-]+)[ \t]*:`)

func ignoredProcesses(dir string) string {
	var keys []string
	for _, found := range processRE.FindAllSubmatch(read(dir, "Procfile"), -1) {
		if key := string(found[1]); key != "web" && key != "console" {
			keys = append(keys, key)
		}
	}
	return warning("Procfile", keys, "Only web runs: migrate before you deploy, and use schedules or sources for jobs")
}

// ignoredHooks names the scripts that "npm start" would run first.
func ignoredHooks(dir string, f *api.Function) string {
	var p struct{ Scripts map[string]string }
	if json.Unmarshal(read(dir, "package.json"), &p) != nil || f.Web == nil ||
		strings.HasPrefix(f.Web.Command, "npm ") {
		return ""
	}
	if f.Handler == pack.AzureNodeHandler || workerd.Runs(f) { // their hooks prepare the maker's emulator
		return ""
	}
	keys := slices.DeleteFunc([]string{"prestart", "prestart:prod", "heroku-postbuild"}, func(key string) bool {
		return p.Scripts[key] == "" || strings.Contains(f.Web.Command, p.Scripts[key])
	})
	return warning("package.json", keys, "Run that before you deploy, or make it part of --command or of the build "+
		"script")
}

var serverlessFiles = []string{"serverless.yml", "serverless.yaml", "serverless.ts"}

var authorizerRE = regexp.MustCompile(`(?m)^[^#\n]*\bauthorizer["']?\s*:`)

// Authorizer returns the name of a file in dir that puts an authorizer before a function, or "".
func Authorizer(dir string) string {
	for _, name := range serverlessFiles {
		if authorizerRE.Match(read(dir, name)) {
			return name
		}
	}
	return ""
}

func ignoredServerless(dir string) string {
	for _, name := range serverlessFiles {
		if len(read(dir, name)) > 0 {
			return name + " is not supported, so its variables, events, authorizers and resources are ignored: see " +
				"--env, --route, --event-format and rubato schedule"
		}
	}
	return ""
}

// sessionLibraries keep sessions in a server's memory, unless the server is configured otherwise.
var sessionLibraries = []string{
	"socket.io", "@nestjs/platform-socket.io", "@modelcontextprotocol/sdk", "@modelcontextprotocol/server",
}

// pythonSessionsRE matches such a library in a list of requirements.
var pythonSessionsRE = regexp.MustCompile(
	`(?im)(?:^[ \t]*|["'])(gradio|(?:python|flask)[-_]socketio|(?:fast)?mcp)[ \t]*(?:[\[=<>~!;]|["'][,\]]|\r?$)`)

// SessionLibrary returns a direct dependency of the project in dir that keeps sessions, or "".
func SessionLibrary(dir string) string {
	var p struct{ Dependencies map[string]string }
	_ = json.Unmarshal(read(dir, "package.json"), &p) // package pack reports a malformed one
	for _, name := range sessionLibraries {
		if _, ok := p.Dependencies[name]; ok {
			return name
		}
	}
	for _, file := range []string{"requirements.txt", "pyproject.toml"} {
		if found := pythonSessionsRE.FindSubmatch(read(dir, file)); found != nil {
			return string(found[1])
		}
	}
	return ""
}
