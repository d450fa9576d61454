package allinone_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

var (
	inlineKey = regexp.MustCompile("`([a-z0-9_]+(?:\\.[a-z0-9_]+)+)[`:]")
	yamlBlock = regexp.MustCompile("(?s)```yaml\n(.*?)```")
	fileName  = regexp.MustCompile(`\.(yaml|json|pem|key|creds|conf|go|md|env|db)$`)
)

// The manual names settings as site.yaml has them. Only these pages also use the keys of separate daemons.
var ofSeparateDaemons = []string{"cluster.md", "settings.md", "commands.md"}

// The keys on these pages are those of other files, or actions of the audit log.
var withOtherKeys = []string{"scenarios.md", "simulator.md", "audit.md"}

func TestEachKeyInTheManualIsValidWhereItIsUsed(t *testing.T) {
	t.Parallel()
	cfg := allinone.DefaultConfig()
	valid, sections := map[string]bool{}, map[string]bool{}
	meant := map[string][]string{} // by the end of a key
	for _, s := range settingsOf(t, &cfg) {
		words := strings.Split(s.key, ".")
		for end := range words {
			key := strings.Join(words[:end+1], ".")
			sections[words[end]] = sections[words[end]] || key != s.key
			for start := 1; start <= end && !valid[key]; start++ {
				short := strings.Join(words[start:end+1], ".")
				meant[short] = append(meant[short], key)
			}
			valid[key] = true
		}
	}
	sections["tls"] = false     // on its own, it is that of a broker
	valid["http.method"] = true // a field of events
	checked := 0
	for _, pattern := range []string{"SECURITY.md", "docs/guides/*.md", "docs/[ct]*/*.md", "docs/reference/*.md"} {
		pages, err := filepath.Glob("../../../" + pattern)
		must(t, err)
		for _, page := range pages {
			text, err := os.ReadFile(page)
			must(t, err)
			for _, key := range keysIn(string(text)) {
				first, _, _ := strings.Cut(key, ".")
				isSetting := sections[first] && !fileName.MatchString(key) && !slices.Contains(withOtherKeys, filepath.Base(page))
				ofDaemon := valid["scheduler."+key] || valid["node."+key] || valid["coordinator."+key]
				switch {
				case valid[key], ofDaemon && slices.Contains(ofSeparateDaemons, filepath.Base(page)):
					checked++
				case isSetting:
					t.Errorf("%s: %s is no key of site.yaml: want %v", page, key, meant[key])
				}
			}
		}
	}
	if checked < 100 {
		t.Errorf("found only %d keys", checked)
	}
}

// keysIn returns the dotted keys of a page's text, and those of its YAML blocks.
func keysIn(page string) (keys []string) {
	for _, m := range inlineKey.FindAllStringSubmatch(page, -1) {
		keys = append(keys, m[1])
	}
	var walk func(prefix string, section map[string]any)
	walk = func(prefix string, section map[string]any) {
		for name, value := range section {
			below, isSection := value.(map[string]any)
			if isSection && !slices.Contains([]string{"peers", "custom_domains", "certificates"}, name) { // these are maps
				walk(prefix+name+".", below)
			} else if prefix != "" {
				keys = append(keys, prefix+name)
			}
		}
	}
	for _, m := range yamlBlock.FindAllStringSubmatch(page, -1) {
		var block map[string]any
		prefix := ""
		if strings.HasPrefix(m[1], "# for rubato node") {
			prefix = "node."
		}
		if yaml.Unmarshal([]byte(m[1]), &block) == nil { // others are lists
			walk(prefix, block)
		}
	}
	return keys
}
