package build

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/cli/foreign"
)

// inlinedRE matches the variables that front ends read while they are built.
var inlinedRE = regexp.MustCompile(`^(?:VITE|NEXT_PUBLIC|PUBLIC|REACT_APP|GATSBY|VUE_APP|EXPO_PUBLIC)_`)

var phpRE = regexp.MustCompile(`(?:^|[\s/;&'"])php[\d.]*\s+(?:-|artisan|\S+\.php)`)

// phpSettingsRE matches the flags and variables with which an author configures PHP.
var phpSettingsRE = regexp.MustCompile(`php.*\s(?:-c|--php-ini)|display_errors|PHPRC|PHP_INI_SCAN_DIR`)

// lacksPHPSettings reports whether a server runs the node's PHP, whose php.ini a sandbox hides, with none of its own.
func lacksPHPSettings(f *api.Function) bool {
	if f.Web == nil || f.Package == api.PackageImage || f.Env["PHPRC"] != "" || f.Env["PHP_INI_SCAN_DIR"] != "" {
		return false
	}
	return phpRE.MatchString(f.Web.Command) && !phpSettingsRE.MatchString(f.Web.Command)
}

// warnIgnored names what the project's author has configured, and what has no effect on the version.
func (b *Build) warnIgnored(f *api.Function) {
	if b.patch.Path != "" {
		for _, w := range foreign.Ignored(b.patch.Path, f) {
			b.warnf("%s", w)
		}
	}
	if lacksPHPSettings(f) {
		b.warnf("PHP has no php.ini in an isolated sandbox, so it shows visitors stack traces, which can contain " +
			`secrets, and cannot store sessions: see "PHP" in docs/guides/web.md`)
	}
	var missed []string
	for _, name := range slices.Sorted(maps.Keys(f.Env)) {
		if inlinedRE.MatchString(name) && os.Getenv(name) != f.Env[name] {
			missed = append(missed, name)
		}
	}
	if len(missed) > 0 && b.built != nil && (b.keepsNames == nil || b.built.Workerd != nil) { // esbuild inlines none
		b.warnf("the build does not get %s from the function's variables: if it reads them, export them in your shell",
			strings.Join(missed, ", "))
	}
}
