package build

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/cli/foreign"
)

// inlinedRE matches the variables that front ends read while they are built.
var inlinedRE = regexp.MustCompile(`^(?:VITE|NEXT_PUBLIC|PUBLIC|REACT_APP|GATSBY|VUE_APP|EXPO_PUBLIC)_`)

// checkProject names what the project's author has configured, and what has no effect on the version.
func (b *Build) checkProject(f *api.Function) {
	if f.IsPublic() {
		b.objections = append(b.objections, b.ifPublic...)
	}
	if b.patch.Path != "" {
		if file := foreign.Authorizer(b.patch.Path); file != "" && f.IsPublic() && !b.patch.Has("path") {
			b.objectf("%s has an authorizer, %s", file, pack.NoAuthorizer)
		}
		if dropped := foreign.DroppedByWorker(b.patch.Path, f); dropped != "" {
			b.objectf("%s", dropped)
		}
		if choice, isNeeded := foreign.UnselectedEnvironment(b.patch.Path, f); isNeeded {
			b.objectf("the project's deploy script selects an environment. %s", choice)
		} else if choice != "" {
			b.warnf("%s", choice)
		}
		if f.Web != nil && !b.patch.Has("single-server") {
			b.sessions = foreign.SessionLibrary(b.patch.Path)
		}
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
	if len(missed) > 0 && b.built != nil && (b.keepsNames == nil || b.built.Workerd != nil) { // esbuild inlines none
		b.warnf("the build does not get %s from the function's variables: if it reads them, export them in your shell",
			strings.Join(missed, ", "))
	}
}
