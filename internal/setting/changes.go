package setting

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// Changes names the settings in which f differs from the previous version, or with nil from the defaults. Text can be
// confidential, so only numbers and Booleans come with their values, and maps with the keys that have changed.
func Changes(previous, f *api.Function) (changes []string) {
	first := previous == nil
	if first {
		previous = &api.Function{}
		for _, s := range Versioned {
			s.Clear(previous, nil)
		}
	}
	for _, s := range Versioned {
		chosen := s.Help != "" || s.Key == "code" || s.Key == "description"
		old, now := s.read(previous), s.read(f)
		if !chosen || first && s.Inherit == Detected || !isSet(old) && !isSet(now) ||
			reflect.DeepEqual(old.Interface(), now.Interface()) {
			continue
		}
		text := s.Key
		if m, ok := now.Interface().(map[string]string); ok {
			text += " " + strings.Join(changedKeys(old.Interface().(map[string]string), m), " ")
		} else if now.CanInt() || now.CanFloat() || now.Kind() == reflect.Bool {
			text += fmt.Sprint(" ", now.Interface())
		}
		changes = append(changes, text)
	}
	return changes
}

// changedKeys returns the keys that were added, removed or changed, sorted.
func changedKeys(old, now map[string]string) []string {
	all := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(now))
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(k string) bool {
		before, had := old[k]
		after, has := now[k]
		return had == has && before == after
	})
}
