package allinone_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// quotedDefault matches a key with a number and its unit in parentheses, as in "`drain_timeout` (35 s)".
var quotedDefault = regexp.MustCompile(
	"`([a-z0-9_.]+)`" + `\s+\((?:default\s+)?(\d[\d,.]*)\s*(KiB|MiB|GiB|ms|s|min|h|)[);]`)

var quotedUnits = map[string]float64{
	"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30,
	"ms": float64(time.Millisecond), "s": float64(time.Second), "min": float64(time.Minute), "h": float64(time.Hour),
}

// A default that the manual quotes beside its key is that of rubato site, the standard installation.
func TestTheManualQuotesTheRealDefaults(t *testing.T) {
	t.Parallel()
	cfg := allinone.DefaultConfig()
	values, err := conf.Values(&cfg)
	must(t, err)
	checked := 0
	for _, dir := range []string{"concepts", "guides", "reference", "tutorial"} {
		pages, err := filepath.Glob("../../../docs/" + dir + "/*.md")
		must(t, err)
		for _, page := range pages {
			text, err := os.ReadFile(page)
			must(t, err)
			for _, m := range quotedDefault.FindAllStringSubmatch(string(text), -1) {
				defaults := numericDefaults(values, m[1])
				if len(defaults) == 0 || slices.Contains(withOtherKeys, filepath.Base(page)) {
					continue
				}
				checked++
				number, err := strconv.ParseFloat(strings.ReplaceAll(m[2], ",", ""), 64)
				must(t, err)
				if unit := quotedUnits[m[3]]; !slices.Contains(defaults, number*unit) {
					t.Errorf("%s says %s: want %g %s", page, m[0], defaults[0]/unit, m[3])
				}
			}
		}
	}
	if checked < 20 {
		t.Errorf("found only %d quoted defaults", checked)
	}
}

// numericDefaults returns the default of the setting key, or else those of the settings that end in key, sorted.
// Durations are in nanoseconds.
func numericDefaults(values map[string]any, key string) (defaults []float64) {
	if value, exact := values[key]; exact {
		values = map[string]any{key: value}
	}
	for name, value := range values {
		if !strings.HasSuffix("."+name, "."+key) {
			continue
		}
		text := fmt.Sprint(value)
		if duration, err := time.ParseDuration(text); err == nil {
			defaults = append(defaults, float64(duration))
		} else if number, err := strconv.ParseFloat(text, 64); err == nil {
			defaults = append(defaults, number)
		}
	}
	slices.Sort(defaults)
	return defaults
}
