package pack

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/BurntSushi/toml"

	"github.com/rubato-faas/rubato/internal/base/bom"
)

// WranglerFiles configure a Cloudflare Worker. The first that exists counts.
var WranglerFiles = []string{"wrangler.json", "wrangler.jsonc", "wrangler.toml"}

// harmlessInWrangler do not change what a Worker does with a request.
var harmlessInWrangler = []string{
	"$schema", "name", "main", "account_id", "compatibility_date", "compatibility_flags", "workers_dev", "preview_urls",
	"observability", "logpush", "upload_source_maps", "minify", "dev", "send_metrics", "placement", "node_compat",
	"keep_vars", "usage_model",
}

// appliedOnWorkerd take effect with --runtime workerd, and otherwise not.
var appliedOnWorkerd = []string{
	"assets", "alias", "base_dir", "build", "define", "env", "find_additional_modules", "jsx_factory", "jsx_fragment",
	"keep_names", "no_bundle", "preserve_file_names", "rules", "secrets", "tsconfig",
}

// AppliedOnWorkerd reports whether one of Wrangler.Others takes effect with --runtime workerd.
func AppliedOnWorkerd(key string) bool { return slices.Contains(appliedOnWorkerd, key) }

// HasWranglerFile reports whether a directory has the settings of a Cloudflare Worker.
func HasWranglerFile(dir string) bool {
	return slices.ContainsFunc(WranglerFiles, func(name string) bool { return Exists(filepath.Join(dir, name)) })
}

// NoCloudflareConfig explains HasOnlyCloudflareConfig.
const NoCloudflareConfig = "cloudflare.config.ts is for Cloudflare's command cf, which is not supported. Move its " +
	`settings to wrangler.jsonc, run "npm install --save-dev wrangler@4", and remove cf from the build script`

// HasOnlyCloudflareConfig reports whether a project is configured for Cloudflare's command cf, and not for Wrangler.
func HasOnlyCloudflareConfig(dir string) bool {
	return Exists(filepath.Join(dir, "cloudflare.config.ts")) && !HasWranglerFile(dir)
}

// wrangler4RE matches the ranges of npm that give version 4.
var wrangler4RE = regexp.MustCompile(`^(?:[~^>=v\s]*4(?:\.|$)|latest$)`)

// SuitsWorkerd reports whether dir has a Worker or a static site that depends on Wrangler 4, which brings workerd.
func SuitsWorkerd(dir string) bool {
	var doc struct{ Dependencies, DevDependencies map[string]string }
	text, _ := ReadFile(filepath.Join(dir, "package.json"), maxSourceBytes) // a Worker needs none
	if json.Unmarshal(bom.Decode(text), &doc) != nil ||
		!wrangler4RE.MatchString(cmp.Or(doc.DevDependencies["wrangler"], doc.Dependencies["wrangler"])) {
		return false
	}
	_, w, _ := ReadWrangler(dir) // package foreign reports a malformed one
	return w != nil && (w.Main != "" || slices.Contains(w.Others, "assets"))
}

// ReadWrangler returns the name of a project's file, which is empty if it has none, and its settings.
func ReadWrangler(dir string) (name string, _ *Wrangler, _ error) {
	for _, name := range WranglerFiles {
		if text, _ := ReadFile(filepath.Join(dir, name), maxSourceBytes); len(text) > 0 { // most projects lack it
			w, err := ParseWrangler(name, text)
			return name, w, err
		}
	}
	return "", nil, nil
}

// Wrangler has the settings of a Worker.
type Wrangler struct {
	Name, Main string
	Vars       map[string]any
	Env        map[string]any // its environments
	Triggers   struct{ Crons []string }
	// Others are the remaining keys, except the harmless ones, in order.
	Others []string `json:"-" toml:"-"`
	// Bindings are those of Others that give the Worker a service of Cloudflare.
	Bindings []string `json:"-" toml:"-"`
}

// Both match a JSON string first, so that its content stays.
var (
	commentRE   = regexp.MustCompile(`("(?:[^"\\]|\\.)*")|//[^\r\n]*|/\*(?s:.*?)\*/`)
	lastCommaRE = regexp.MustCompile(`("(?:[^"\\]|\\.)*")|,(\s*[}\]])`)
)

// UnmarshalJSONC is json.Unmarshal for text with comments and trailing commas.
func UnmarshalJSONC(text []byte, v any) error {
	return json.Unmarshal(lastCommaRE.ReplaceAll(commentRE.ReplaceAll(text, []byte("$1")), []byte("$1$2")), v)
}

// ParseWrangler parses TOML or JSON with comments, as the name says.
func ParseWrangler(name string, content []byte) (*Wrangler, error) {
	text := bom.Decode(content)
	unmarshal := toml.Unmarshal
	if path.Ext(name) != ".toml" {
		unmarshal = UnmarshalJSONC
	}
	var w Wrangler
	var all map[string]any
	if err := cmp.Or(unmarshal(text, &all), unmarshal(text, &w)); err != nil {
		return nil, err
	}
	w.Others = slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(key string) bool {
		return key == "vars" || key == "triggers" || slices.Contains(harmlessInWrangler, key)
	})
	for _, key := range w.Others {
		if !AppliedOnWorkerd(key) && (hasBinding(all[key]) || slices.Contains(namedBindings, key)) {
			w.Bindings = append(w.Bindings, key)
		}
	}
	return &w, nil
}

// namedBindings are lists of bindings that have a name, where all others have the key binding.
var namedBindings = []string{"ratelimits", "send_email"}

func hasBinding(value any) bool {
	text, _ := json.Marshal(value) // it has just been decoded
	return bindingRE.Match(text)
}

var bindingRE = regexp.MustCompile(`"binding":"|"bindings":\[\{`)

// WranglerMain returns the module that the settings of a Cloudflare Worker name, or "".
func WranglerMain(dir string) string {
	return wranglerMain(func(name string) ([]byte, error) { return ReadFile(filepath.Join(dir, name), maxSourceBytes) })
}

// wranglerMain ignores a file that it cannot parse. Package foreign warns of that.
func wranglerMain(read func(name string) ([]byte, error)) string {
	for _, name := range WranglerFiles {
		text, _ := read(name) // most projects have none
		if w, err := ParseWrangler(name, text); err == nil && w.Main != "" {
			return path.Clean(w.Main)
		}
	}
	return ""
}
