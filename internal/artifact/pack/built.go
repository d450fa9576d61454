package pack

import (
	"archive/zip"
	"path"
	"regexp"
	"strings"
)

var (
	// importedHandlerRE matches the import of the name handler from a file in the same directory.
	importedHandlerRE = regexp.MustCompile(`\{(?:[^{}]*,)?\s*handler\s*(?:,[^{}]*)?\}\s*(?:from|=\s*require\()\s*` +
		`["']\./([\w.-]+)["']`)
	// servedHandlerRE matches code that gives HTTP requests to handler, which a Lambda handler cannot take.
	servedHandlerRE = regexp.MustCompile(`(?:\bcreateServer\(|\.use\(|\.on\(\s*["']request["']\s*,)\s*handler\s*\)`)
)

// builtServer is a Node.js web server whose request listener has the name of a Lambda handler.
type builtServer struct {
	entry    string // the file that listens; empty if there is no such server
	listener string // the file that exports handler, without its extension
}

func findBuiltServer(names map[string]*zip.File) (builtServer, error) {
	// The index.js of SvelteKit's adapter-node may only import the server.
	if names["index.js"] != nil && names["handler.js"] != nil &&
		(names["server/adapter-index.js"] != nil || names["env.js"] != nil && names["shims.js"] != nil) {
		return builtServer{"index.js", "handler"}, nil
	}
	for _, base := range []string{"index", "server", "main", "app"} {
		for _, file := range []string{base + ".js", base + ".mjs", base + ".cjs"} {
			text, err := source(names[file])
			if err != nil {
				return builtServer{}, err
			}
			if from := importedHandlerRE.FindSubmatch(text); from != nil && servedHandlerRE.Match(text) &&
				listenRE.Match(text) {
				return builtServer{file, withoutExtension(string(from[1]))}, nil
			}
		}
	}
	return builtServer{}, nil
}

func withoutExtension(file string) string { return strings.TrimSuffix(file, path.Ext(file)) }

// built starts a builtServer.
func (a *Artifact) built(names map[string]*zip.File) error {
	server, err := findBuiltServer(names)
	if server.entry != "" {
		a.Command = "node " + server.entry
		a.Guessed = "detected a web server: " + a.Command
	}
	return err
}
