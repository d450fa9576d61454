package pack

import (
	"archive/zip"
	"cmp"
	"fmt"
	"maps"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/git-pkgs/gitignore"

	"github.com/rubato-faas/rubato/internal/base/bom"
)

// AzureSettings are those of host.json that matter beyond the package.
type AzureSettings struct {
	// Functions are the only ones that run, unless it is empty.
	Functions []string
	// Timeout is 0 if it is not set.
	Timeout time.Duration
}

// Keys of host.json, in lower case. Each also stands for the keys below it.
var (
	// harmlessInHost change nothing for a caller.
	harmlessInHost = []string{
		"$schema", "version", "logging", "extensionbundle", "aggregator", "healthmonitor", "watchdirectories", "watchfiles",
	}
	appliedInHost = []string{
		"functions", "functiontimeout", "extensions.http.routeprefix", "configurationprofile", "customhandler.description",
		"customhandler.enableforwardinghttprequest", "customhandler.enableproxyinghttprequest", "customhandler.port",
		"customhandler.http.defaultauthorizationlevel",
	}
	protectiveInHost = []string{customHeadersKey, "extensions.http.hsts", "functions"}
)

const customHeadersKey = "extensions.http.customheaders"

func isAmong(key string, keys ...string) bool {
	return slices.ContainsFunc(keys, func(k string) bool { return strings.HasPrefix(strings.ToLower(key)+".", k+".") })
}

// IgnoredHostKeys describes keys of host.json that are not applied, such as extensions.http.hsts.isEnabled. where says
// where they are set.
func IgnoredHostKeys(where string, keys []string) (all []Expectation) {
	var protective, others []string
	for _, key := range keys {
		if isAmong(key, protectiveInHost...) {
			protective = append(protective, key)
		} else if !isAmong(key, harmlessInHost...) {
			others = append(others, key)
		}
	}
	if len(protective) > 0 {
		all = append(all, Expectation{Stops: IfPublic, Warning: fmt.Sprintf("%.300q in %s would not protect the "+
			"function here: do that in its code or in a proxy, and remove the setting", protective, where)})
	}
	if len(others) > 0 {
		all = append(all, Expectation{Warning: fmt.Sprintf("ignored in %s: %.300q", where, others)})
	}
	return all
}

// leafKeys returns the paths of the values in a JSON document, without those that are empty or false.
func leafKeys(prefix string, value any) (keys []string) {
	switch value := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			keys = append(keys, leafKeys(strings.TrimPrefix(prefix+"."+key, "."), value[key])...)
		}
		return keys
	case []any:
		if len(value) == 0 {
			return nil
		}
	}
	if value == nil || value == false {
		return nil
	}
	return []string{prefix}
}

// readHostSettings sets Azure, and names the keys of host.json that are not applied.
func (a *Artifact) readHostSettings(text []byte, host *azureHost) {
	var document any
	_ = UnmarshalJSONC(text, &document) // host is from the same text
	a.Azure = &AzureSettings{Functions: host.Functions, Timeout: parseTimeSpan(host.FunctionTimeout)}
	hasAdapter := a.Handler == azureHandler || a.Handler == AzureNodeHandler
	hasHSTS := strings.EqualFold(fmt.Sprint(host.Extensions.HTTP.HSTS.IsEnabled), "true")
	ignored := slices.DeleteFunc(leafKeys("", document), func(key string) bool {
		switch {
		case isAmong(key, customHeadersKey):
			return hasAdapter
		case isAmong(key, "extensions.http.hsts"):
			return !hasHSTS
		case isAmong(key, "functions"):
			return !host.isMCP() // which has one function for all paths
		case isAmong(key, "functiontimeout"):
			return a.Azure.Timeout > 0
		}
		return isAmong(key, appliedInHost...)
	})
	a.Expects = append(a.Expects, IgnoredHostKeys("host.json", ignored)...)
}

var timeSpanRE = regexp.MustCompile(`^(?:(\d{1,4})\.)?(\d{1,2}):(\d{1,2})(?::(\d{1,2}(?:\.\d+)?))?$`)

// parseTimeSpan reads a duration of .NET, [DAYS.]HH:MM[:SS], or -1 for no limit. It returns 0 for anything else.
func parseTimeSpan(value any) time.Duration {
	if fmt.Sprint(value) == "-1" {
		return math.MaxInt64
	}
	found := timeSpanRE.FindStringSubmatch(fmt.Sprint(value))
	if found == nil {
		return 0
	}
	days, _ := strconv.Atoi(found[1]) // 0 without any
	rest, _ := time.ParseDuration(found[2] + "h" + found[3] + "m" + cmp.Or(found[4], "0") + "s")
	return time.Duration(days)*24*time.Hour + rest
}

// funcIgnored returns whether Azure's tools would leave a file out. That decides only which functions run, since
// Azure's templates also list node_modules there.
func funcIgnored(names map[string]*zip.File) func(name string) bool {
	ignored := gitignore.New("")
	if file := names[".funcignore"]; file != nil {
		text, _ := contentOf(file) // a node reports a damaged file
		ignored.AddPatterns(bom.Decode(text), "")
	}
	return func(name string) bool { return ignored.MatchPath(name, false) }
}

// ignoredEntries returns those of an application's files that .funcignore turns off, by their own names or by
// those of their TypeScript sources. Patterns for all sources, or for the whole output, only say where Azure builds.
func ignoredEntries(names map[string]*zip.File, files []string) (off []string) {
	isIgnored := funcIgnored(names)
	var bySource []string
	for _, file := range files {
		output, rest, isNested := strings.Cut(file, "/")
		if isOutputIgnored := isNested && output != "src" && isIgnored(output+"/-"); isIgnored(file) && !isOutputIgnored {
			off = append(off, file)
		}
		source := strings.TrimSuffix(rest, path.Ext(rest)) + ".ts"
		if isNested && output != "src" && (isIgnored(source) || isIgnored("src/"+strings.TrimPrefix(source, "src/"))) {
			bySource = append(bySource, file)
		}
	}
	if isIgnored("src/-.ts") || isIgnored("src/functions/-.ts") {
		return off
	}
	return append(off, bySource...)
}
