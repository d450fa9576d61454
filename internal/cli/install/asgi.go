package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// protocol is the interface of an application that Rubato serves. It needs uvicorn for ASGI.
type protocol int

const (
	notASGI protocol = iota
	asgi
	// maybeASGI leaves it to the installed frameworks.
	maybeASGI
)

var (
	asgiRE = regexp.MustCompile(`\basync def \w+\((?:self,\s*)?scope\b|` +
		`\b(?:FastAPI|Starlette|Quart|Litestar|ASGIApp|WsgiToAsgi|get_asgi_application|asgi\.App)\(`)
	wsgiRE         = regexp.MustCompile(`\b(?:Flask|Bottle|get_wsgi_application)\(|\bstart_response\b|(?m:^def f\()`)
	asgiFrameworks = []string{"starlette", "quart", "litestar", "blacksheep", "sanic"}
	// indexOptionRE matches the lines of a requirements file that say where packages are.
	indexOptionRE = regexp.MustCompile(`(?m)^(?:-[if]|--(?:(?:extra-)?index-url|no-index|find-links|trusted-host)).*\n`)
)

// protocol reads the module of an application, which is named like "shop.web.app" or "shop.create_app()".
func (p *Project) protocol(application string) protocol {
	if application == "" || p.first("uvicorn") != "" {
		return notASGI
	}
	application, _, _ = strings.Cut(application, "(")
	module := strings.ReplaceAll(strings.TrimSuffix(application, path.Ext(application)), ".", "/")
	file := p.first(module+".py", module+"/__init__.py", "src/"+module+".py", "src/"+module+"/__init__.py")
	switch text, _ := readText(p.path(file)); { // without a text, the frameworks decide
	case asgiRE.MatchString(text):
		return asgi
	case wsgiRE.MatchString(text):
		return notASGI
	}
	return maybeASGI
}

// addServer installs uvicorn into dir if the application needs it. The packages there keep their versions.
func (p pythonTool) addServer(ctx context.Context, t Target, kind protocol, work, dir string) ([]string, error) {
	has := func(name string) bool { return exists(filepath.Join(dir, name)) }
	if has("uvicorn") || kind == notASGI || kind == maybeASGI && !slices.ContainsFunc(asgiFrameworks, has) {
		return nil, nil
	}
	var constraints strings.Builder
	installed, _ := fs.Glob(os.DirFS(dir), "*.dist-info") // the pattern is valid
	for _, info := range installed {
		constraints.WriteString(strings.Replace(strings.TrimSuffix(info, ".dist-info"), "-", "==", 1) + "\n")
	}
	own, _ := readText(filepath.Join(p.dir, requirements)) // there may be none
	added := filepath.Join(work, "server")
	list, pinned := added+".txt", added+"-constraints.txt"
	options := strings.Join(indexOptionRE.FindAllString(own+"\n", -1), "")
	err := errors.Join(os.WriteFile(list, []byte(options+"uvicorn\n"), 0o600),
		os.WriteFile(pinned, []byte(constraints.String()), 0o600))
	if err == nil {
		_, err = p.install(ctx, t, work, added, "-r", list, "-c", pinned)
	}
	if ctx.Err() != nil {
		return nil, err
	} else if err != nil { // the nodes may have it
		return []string{fmt.Sprintf("the ASGI application needs uvicorn, which could not be added: %v", err)}, nil
	}
	entries, err := os.ReadDir(added)
	err = cmp.Or(err, os.MkdirAll(dir, 0o755))
	for _, e := range entries {
		if name := e.Name(); name != "bin" && !has(name) {
			err = errors.Join(err, os.Rename(filepath.Join(added, name), filepath.Join(dir, name)))
		}
	}
	return []string{"added uvicorn to serve the ASGI application: list it as a dependency to choose its version, and " +
		"websockets if it has WebSocket routes"}, err
}
