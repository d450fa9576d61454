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

// warnIgnored names what the project's author has configured, and what has no effect on the version.
func (b *Build) warnIgnored(f *api.Function) {
	if b.patch.Path != "" {
		for _, w := range foreign.Ignored(b.patch.Path, f) {
			b.warnf("%s", w)
		}
	}
	var missed []string
	for _, name := range slices.Sorted(maps.Keys(f.Env)) {
		if inlinedRE.MatchString(name) && os.Getenv(name) != f.Env[name] {
			missed = append(missed, name)
		}
	}
	if len(missed) > 0 && b.built != nil && b.keepsNames == nil { // esbuild inlines none
		b.warnf("the build does not get %s from the function's variables: if it reads them, export them in your shell",
			strings.Join(missed, ", "))
	}
}
