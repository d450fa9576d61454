package workerd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"mime"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/git-pkgs/gitignore"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/bom"
)

// Assets is Wrangler's setting "assets", which Wrangler has validated.
type Assets struct {
	Directory        string `json:"directory"`
	HTMLHandling     string `json:"html_handling"`
	NotFoundHandling string `json:"not_found_handling"`
	// RunWorkerFirst is a boolean, or a list of path patterns.
	RunWorkerFirst any `json:"run_worker_first"`
}

// site is the content of site.json. See the type Site in assets.mjs.
type site struct {
	Files                   map[string]asset `json:"files"`
	HTMLHandling            string           `json:"htmlHandling"`
	NotFoundHandling        string           `json:"notFoundHandling"`
	WorkerFirst             []string         `json:"workerFirst"`
	AssetsFirst             []string         `json:"assetsFirst"`
	HasRoutes               bool             `json:"hasRoutes"`
	NavigationPrefersAssets bool             `json:"navigationPrefersAssets"`
	Encodings               []string         `json:"encodings"`
	Redirects               []redirect       `json:"redirects"`
	Headers                 []*headerRule    `json:"headers"`

	warnings []string
}

type asset struct {
	Digest string `json:"digest"`
	Type   string `json:"type,omitempty"`
}

const (
	ignoreFile = ".assetsignore"
	// maxRuleBytes limits .assetsignore, _headers and _redirects.
	maxRuleBytes = 4 << 20
)

func newSite(a *Assets, u *upload) *site {
	a = cmp.Or(a, &Assets{})
	s := &site{
		Files: map[string]asset{}, WorkerFirst: []string{}, AssetsFirst: []string{}, Redirects: []redirect{},
		Headers:                 []*headerRule{},
		HTMLHandling:            cmp.Or(a.HTMLHandling, "auto-trailing-slash"),
		NotFoundHandling:        cmp.Or(a.NotFoundHandling, "none"),
		NavigationPrefersAssets: u.navigationPrefersAssets(),
		Encodings:               u.encodings(),
	}
	if a.RunWorkerFirst == true {
		s.WorkerFirst = []string{globPattern("*")}
	}
	routes, _ := a.RunWorkerFirst.([]any)
	s.HasRoutes = len(routes) > 0
	for _, route := range routes {
		glob, isNegated := strings.CutPrefix(fmt.Sprint(route), "!")
		if isNegated {
			s.AssetsFirst = append(s.AssetsFirst, globPattern(glob))
		} else {
			s.WorkerFirst = append(s.WorkerFirst, globPattern(glob))
		}
	}
	return s
}

func globPattern(glob string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(glob), `\*`, ".*") + "$"
}

func (s *site) warnf(format string, args ...any) {
	s.warnings = append(s.warnings, fmt.Sprintf(format, args...))
}

// addAssets copies the project's assets into the directory to, and reads their rules.
func (s *site) addAssets(to string, p *Project) error {
	root, err := filepath.EvalSymlinks(p.Assets.Directory)
	if err != nil {
		return err
	}
	texts := map[string]string{}
	for _, name := range []string{ignoreFile, redirectsFile, headersFile} {
		content, err := pack.ReadFile(filepath.Join(root, name), maxRuleBytes)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		texts[name] = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(bom.Decode(content)))
	}
	s.addRedirects(texts[redirectsFile])
	s.addHeaders(texts[headersFile])

	ignored := gitignore.New("")
	ignored.AddPatterns([]byte(strings.ToLower(texts[ignoreFile])), "") // Wrangler ignores case
	if errs := ignored.Errors(); len(errs) > 0 {                        // the pattern may be meant to hide a secret
		return fmt.Errorf("%s: %w", ignoreFile, errs[0])
	}
	server := serverPath(p)
	var withheld []string
	err = fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		_, isRuleFile := texts[name]
		switch {
		case err != nil || name == ".":
			return err
		case isRuleFile, internalRE.MatchString(name), ignored.MatchPath(strings.ToLower(name), d.IsDir()):
		case name == server, privateRE.MatchString(name):
			withheld = append(withheld, name)
		case d.IsDir():
			return nil
		default:
			return s.addFile(to, root, name)
		}
		if d.IsDir() {
			return fs.SkipDir
		}
		return nil
	})
	if len(withheld) > 0 {
		s.warnf("these assets are not served, since they may have secrets or the server's code: %s. List them in %s",
			pack.Abridged(withheld), ignoreFile)
	}
	return err
}

var (
	// internalRE matches what the build has added to a directory of assets, if that is the project's own.
	internalRE = regexp.MustCompile(`^node_modules$|(?:^|/)(?:\.wrangler|\.rubatoignore)$`)
	// privateRE matches files of variables or logins, and the server's bundle as frameworks name it.
	privateRE = regexp.MustCompile(`(?i)(?:^|/)(?:(?:\.dev\.vars|\.env)(?:\.[^/]*)?|\.npmrc|_worker\.js)$|` +
		`^(?:app\.yaml|wrangler\.(?:toml|jsonc?))$`)
)

// serverPath returns where the assets have the Worker's own code: the directory of its main module, or only that file
// if it is at the top. The result matches no asset if the code is elsewhere.
func serverPath(p *Project) string {
	main, err := filepath.Rel(p.Assets.Directory, p.Main)
	if err != nil || !filepath.IsLocal(main) {
		return ""
	}
	if dir := filepath.Dir(main); dir != "." {
		return filepath.ToSlash(dir)
	}
	return main
}

// addFile stores a file under its digest, so that no path of a request reaches the disk.
func (s *site) addFile(to, root, name string) error {
	file := filepath.Join(root, name)
	info, err := os.Stat(file)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("the asset %s is a link to a directory, or a special file: copy the files, or list it in %s",
			name, ignoreFile)
	}
	content, err := pack.ReadFile(file, api.MaxArtifactBytes)
	if err != nil {
		return err
	}
	digest := api.SHA256(content)
	s.Files["/"+name] = asset{Digest: digest, Type: contentType(name)}
	return os.WriteFile(filepath.Join(to, digest), content, 0o600)
}

// webTypes are the content types that must not depend on the tables of the machine that builds.
var webTypes = map[string]string{
	".css": "text/css", ".csv": "text/csv", ".htm": "text/html", ".html": "text/html", ".js": "text/javascript",
	".md": "text/markdown", ".mjs": "text/javascript", ".txt": "text/plain", ".vtt": "text/vtt",
	".json": "application/json", ".map": "application/json", ".webmanifest": "application/manifest+json",
	".atom": "application/atom+xml", ".rss": "application/rss+xml", ".xml": "application/xml",
	".wasm": "application/wasm", ".ico": "image/vnd.microsoft.icon", ".svg": "image/svg+xml",
	".otf": "font/otf", ".ttf": "font/ttf", ".woff": "font/woff", ".woff2": "font/woff2",
}

// contentType returns "" for an unknown extension. The gateway then guesses the type, as a browser would.
func contentType(name string) string {
	extension := strings.ToLower(path.Ext(name))
	found := cmp.Or(webTypes[extension], mime.TypeByExtension(extension))
	if strings.HasPrefix(found, "text/") && !strings.Contains(found, "charset") {
		return found + "; charset=utf-8"
	}
	return found
}
