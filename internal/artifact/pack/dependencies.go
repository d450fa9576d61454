package pack

import (
	"archive/zip"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// Dependencies is a layer with what a package manager has installed.
type Dependencies struct {
	// Content is the zip. It is empty if nothing was installed.
	Content []byte
	// Native: it has machine code.
	Native bool
	// Stateful is as in Artifact.
	Stateful string
}

// OpenDependencies packs a directory with packages in python or nodejs/node_modules. It adds links, which maps names in
// the zip to targets: on Windows, most users cannot create symbolic links.
func OpenDependencies(dir string, links map[string]string) (d Dependencies, err error) {
	if !hasFiles(dir) {
		return d, nil
	}
	a, l := &Artifact{}, newListing(nil)
	if err := l.addTree(tree{dir: dir}); err != nil {
		return d, err
	}
	l.addLinks(links)
	if err := a.zipListed(l, dir); err != nil {
		return d, err
	}
	z, err := openZip(a.Content)
	if err != nil {
		return d, err
	}
	names := map[string]*zip.File{}
	for _, f := range z.File {
		names[strings.TrimPrefix(strings.TrimPrefix(f.Name, "python/"), "nodejs/")] = f
		if !d.Native {
			arch, _ := machineOf(f) // the zip has just been written
			d.Native = arch != ""
		}
		if path.Dir(f.Name) == "python/bin" {
			text, readErr := contentOf(f)
			if err = errors.Join(err, readErr); pipShebang.Match(text) {
				a.replace(f.Name, pipShebang.ReplaceAllLiteral(text, []byte(portableShebang)))
			}
		}
	}
	err = errors.Join(err, a.rewrite(z))
	d.Content, d.Stateful = a.Content, statefulLibrary(names)
	return d, err
}

// Program returns a layer that has one executable, under this name.
func Program(file, name string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	var out bytes.Buffer
	z := zip.NewWriter(&out)
	if err := write(z, name, 0o755, f); err != nil {
		return nil, err
	}
	err = z.Close()
	return out.Bytes(), err
}

func hasFiles(dir string) (found bool) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error { // a missing directory has none
		if found = err == nil && !d.IsDir(); found {
			return fs.SkipAll
		}
		return nil
	})
	return found
}

// statefulLibrary returns Artifact.Stateful for the libraries of a web server.
func statefulLibrary(names map[string]*zip.File) string {
	has := func(name string) bool { return names[name] != nil }
	switch {
	case has("gradio/__init__.py"):
		return "Gradio's queue and sessions"
	case has("node_modules/socket.io/package.json"), has("socketio/__init__.py"):
		return "socket.io's long polling, and its rooms without an adapter,"
	case has("node_modules/@modelcontextprotocol/sdk/package.json"),
		has("node_modules/@modelcontextprotocol/server/package.json"), has("mcp/server/__init__.py"):
		return "MCP sessions, unless the server is stateless,"
	}
	return ""
}
