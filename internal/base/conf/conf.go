// Package conf fills a configuration struct from defaults, a YAML file, the environment and flags, and prints it. The
// main functions call it once, at the start, and pass the struct on. It is not safe for concurrent use.
//
// A field is a setting if it has the tag `koanf:"name"`. Settings in nested structs have paths like "nats.url";
// `koanf:",squash"` leaves out the name of a struct. `doc:"..."` is the help of the flag and the comment in the printed
// file. `secret:"true"` hides the value in printed files. A setting is a string, bool, number, time.Duration ("2s"),
// []string, map[string]string or a list of records (see records.go). Unknown settings are errors, so that a typo is
// found at the start.
package conf

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/go-viper/mapstructure/v2"
	"github.com/knadh/koanf/providers/confmap"
	"github.com/knadh/koanf/providers/env/v2"
	"github.com/knadh/koanf/providers/posflag"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"

	"github.com/rubato-faas/rubato/internal/base/duration"
)

// MaxFileBytes limits a configuration file.
const MaxFileBytes = 1 << 20

// Redacted is printed in place of a secret. Load rejects it as a value, because such a file has lost its secrets.
const Redacted = "REDACTED"

// ErrUnknown means that the file or the environment has a setting that does not exist.
var ErrUnknown = errors.New("unknown setting")

// Options name the sources of settings. Empty fields are not used.
type Options struct {
	// Values are settings by their paths, as the function Values returns them.
	Values map[string]any
	// File is the path of a YAML file. It must exist.
	File string
	// EnvPrefix is the prefix of environment variables: with RUBATO_ZONE_, nats.url is RUBATO_ZONE_NATS_URL. Lists are
	// separated by commas.
	EnvPrefix string
	// Flags are those of BindFlags. Only flags that were set count.
	Flags *pflag.FlagSet
}

// Load changes *dst, which has the defaults, by opts.Values, the file, the environment and the flags, in this
// order. At the end it calls dst's method Validate() error, if there is one.
//
// Some defaults depend on other settings. If dst has a method Derive(file string) error, Load calls it with opts.File
// when all settings have been read. Derive sets such defaults, and Load then lets the sources change them. A
// setting with the tag `unless:"NAME"` defaults to its zero value if a source sets its sibling NAME.
func Load[T any](dst *T, opts Options) error {
	leaves, err := walk(dst)
	if err != nil {
		return err
	}
	ko := koanf.New(".")
	if err := loadValues(ko, opts.Values, leaves); err != nil {
		return err
	}
	if opts.File != "" {
		if err := loadFile(ko, opts.File, leaves); err != nil {
			return err
		}
	}
	if opts.EnvPrefix != "" {
		if err := loadEnv(ko, opts.EnvPrefix, leaves); err != nil {
			return err
		}
	}
	if opts.Flags != nil {
		if err := loadFlags(ko, opts.Flags, leaves); err != nil {
			return err
		}
	}
	if err := resolveAuto(ko, leaves); err != nil {
		return err
	}
	if err := decode(ko, dst); err != nil {
		return fmt.Errorf("conf load: %w", err)
	}
	if d, ok := any(dst).(interface{ Derive(file string) error }); ok {
		if err := errors.Join(d.Derive(opts.File), decode(ko, dst)); err != nil {
			return fmt.Errorf("conf load: %w", err)
		}
	}
	for _, l := range leaves {
		if l.unless != "" && ko.Exists(l.unless) && !ko.Exists(l.path) {
			l.value.SetZero()
		}
		if l.secret && l.value.Kind() == reflect.String && l.value.String() == Redacted {
			return fmt.Errorf("conf load: %s is %s, which --print-config prints in place of a secret", l.path, Redacted)
		}
	}
	if v, ok := any(dst).(interface{ Validate() error }); ok {
		if err := v.Validate(); err != nil {
			return &ValidationError{err}
		}
	}
	return nil
}

// An integer setting with the tag `auto:"true"` also takes autoWord, and then has the value Auto.
const (
	Auto     = -1
	autoWord = "auto"
)

func resolveAuto(ko *koanf.Koanf, leaves []leaf) error {
	var errs []error
	for _, l := range leaves {
		if l.auto && ko.Get(l.path) == autoWord {
			errs = append(errs, ko.Set(l.path, Auto))
		}
	}
	return errors.Join(errs...)
}

// ValidationError is the error of Load if all settings could be read but Validate rejected them.
type ValidationError struct{ Err error }

func (f *ValidationError) Error() string { return "conf load: " + f.Err.Error() }

// Unwrap returns the error of Validate.
func (f *ValidationError) Unwrap() error { return f.Err }

func loadValues(ko *koanf.Koanf, values map[string]any, leaves []leaf) error {
	var errs []error
	for _, path := range slices.Sorted(maps.Keys(values)) {
		if classify(path, leaves) != keyLeaf {
			errs = append(errs, unknown(fmt.Sprintf("%.60q", path), path, "."+path, paths(leaves)))
		} else if values[path] == nil {
			errs = append(errs, fmt.Errorf("%q has no value", path))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("conf values: %w", err)
	}
	return merge(ko, "values", values)
}

func loadFile(ko *koanf.Koanf, file string, leaves []leaf) error {
	text, err := readFile(file)
	if err != nil {
		return fmt.Errorf("conf file: %w", err)
	}
	top, err := parseYAML(text)
	if err != nil {
		return fmt.Errorf("conf file %s: %w", file, err)
	}
	check := keyCheck{leaves: leaves}
	check.section("", top)
	if check.unlisted > 0 {
		check.errs = append(check.errs, fmt.Errorf("and %d more", check.unlisted))
	}
	if err = errors.Join(check.errs...); err == nil {
		err = ko.Load(confmap.Provider(top, ""), nil)
	}
	if err != nil {
		return fmt.Errorf("conf file %s: %w", file, err)
	}
	return nil
}

// readFile applies MaxFileBytes, also to pipes and devices.
func readFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, MaxFileBytes+1))
	if len(text) > MaxFileBytes {
		return nil, fmt.Errorf("%s has more than %d bytes", name, MaxFileBytes)
	}
	return text, err
}

// maxKeyErrors limits the invalid keys that an error lists. Further ones are only counted: each suggestion compares the
// key with all settings.
const maxKeyErrors = 20

// keyCheck collects the invalid keys of a file.
type keyCheck struct {
	leaves   []leaf
	errs     []error
	unlisted int
}

// section checks all keys below prefix, and removes sections without a value, like "nats:" with nothing below it.
func (c *keyCheck) section(prefix string, entries map[string]any) {
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		key, value := prefix+name, entries[name]
		if below, ok := value.(map[string]any); ok && len(below) > 0 {
			c.section(key+".", below)
			continue
		}
		switch kind := classify(key, c.leaves); {
		case kind == keySection && value == nil, kind == keyUnknown && isRetired(key):
			delete(entries, name)
		case kind == keySection && emptyMap(value), kind == keyLeaf && value != nil:
		case len(c.errs) == maxKeyErrors:
			c.unlisted++
		case kind == keyUnknown:
			c.errs = append(c.errs, unknown(fmt.Sprintf("key %q", key), key, "."+key, paths(c.leaves)))
		case kind == keyLeaf:
			c.errs = append(c.errs, fmt.Errorf("key %q has no value", key))
		default:
			c.errs = append(c.errs, fmt.Errorf("key %q is a section and cannot have a value", key))
		}
	}
}

// retiredKeys have no effect, but files that --print-config or rubato init has written have them, below any prefix.
var retiredKeys = []string{
	"zone.scheduler.scout", "zone.scheduler.slow_start", "zone.scheduler.keep_rule", "zone.hand_over",
	"limit_accelerator",
}

// isRetired takes a key or the name of a variable.
func isRetired(name string) bool {
	return slices.ContainsFunc(retiredKeys, func(key string) bool {
		return strings.HasSuffix(envName("_", name), envName("_", key))
	})
}

func emptyMap(v any) bool {
	m, ok := v.(map[string]any)
	return ok && len(m) == 0
}

type keyKind int

const (
	keyUnknown keyKind = iota
	keyLeaf
	keySection
)

// classify says whether a key of the file is a setting or a section. Keys below a map belong to the map.
func classify(key string, leaves []leaf) keyKind {
	below := func(path, section string) bool {
		return len(path) > len(section) && path[len(section)] == '.' && strings.HasPrefix(path, section)
	}
	for _, l := range leaves {
		switch {
		case l.path == key, l.value.Kind() == reflect.Map && below(key, l.path):
			return keyLeaf
		case below(l.path, key):
			return keySection
		}
	}
	return keyUnknown
}

// envName returns the environment variable for a path.
func envName(prefix, path string) string {
	return prefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(path))
}

func loadEnv(ko *koanf.Koanf, prefix string, leaves []leaf) error {
	byName := map[string]leaf{}
	for _, l := range leaves {
		name := envName(prefix, l.path)
		if other, twice := byName[name]; twice {
			return fmt.Errorf("conf environment: %s and %s both have the variable %s: rename one", other.path, l.path, name)
		}
		byName[name] = l
	}
	var errs []error
	set := map[string]any{}
	p := env.Provider("", env.Opt{Prefix: prefix, TransformFunc: func(name, value string) (string, any) {
		l, ok := byName[name]
		if !ok && isRetired(name) {
			return "", nil
		}
		if !ok {
			nested := "_" + strings.TrimPrefix(name, prefix)
			errs = append(errs, unknown("variable "+name, name, nested, slices.Collect(maps.Keys(byName))))
			return "", nil
		}
		set[l.path] = l.split(value)
		return name, value
	}})
	_, err := p.Read()
	if err = errors.Join(append(errs, err)...); err != nil {
		return fmt.Errorf("conf environment: %w", err)
	}
	return merge(ko, "environment", set)
}

func loadFlags(ko *koanf.Koanf, fs *pflag.FlagSet, leaves []leaf) error {
	set := map[string]any{}
	for _, l := range leaves {
		if f := fs.Lookup(l.path); f != nil && f.Changed {
			if set[l.path] = posflag.FlagVal(fs, f); l.isRecords() {
				set[l.path] = f.Value.(pflag.SliceValue).GetSlice()
			}
		}
	}
	return merge(ko, "flags", set)
}

// merge replaces earlier settings by those of one source. Maps are replaced as a whole, so that a source can also
// remove an entry.
func merge(ko *koanf.Koanf, source string, set map[string]any) error {
	for path := range set { // order does not matter: paths do not contain each other
		ko.Delete(path)
	}
	if err := ko.Load(confmap.Provider(set, "."), nil); err != nil {
		return fmt.Errorf("conf %s: %w", source, err)
	}
	return nil
}

func decode(ko *koanf.Koanf, dst any) error {
	d, err := mapstructure.NewDecoder(&mapstructure.DecoderConfig{
		Result:           dst,
		TagName:          "koanf",
		WeaklyTypedInput: true, // because the environment has only strings
		ErrorUnused:      true,
		ZeroFields:       true, // so that a list replaces the whole default
		DecodeHook: mapstructure.ComposeDecodeHookFunc(
			strict,
			mapstructure.StringToSliceHookFunc(","),
			mapstructure.TextUnmarshallerHookFunc(),
		),
	})
	if err != nil {
		return err
	}
	return d.Decode(ko.Raw())
}

// strict rejects values that weak typing would accept: durations without a unit (2 would be 2 ns), fractions and too
// large numbers for integers, and empty or boolean values for numbers. It parses durations.
func strict(from, to reflect.Type, data any) (any, error) {
	if to == reflect.TypeFor[time.Duration]() {
		if from == to {
			return data, nil
		}
		if from.Kind() == reflect.String {
			return duration.Parse(reflect.ValueOf(data).String())
		}
		return nil, fmt.Errorf("duration %v has no unit: write 2s or 150ms", data)
	}
	if to == reflect.TypeFor[Secret]() && from.Kind() != reflect.String {
		return nil, errors.New("is not text: put it in quotes")
	}
	if to.Kind() == reflect.Bool {
		if from.Kind() == reflect.Bool || from.Kind() == reflect.String && data != "" {
			return data, nil
		}
		return nil, fmt.Errorf("%q is neither true nor false", fmt.Sprint(data))
	}
	if to.Kind() >= reflect.Int && to.Kind() <= reflect.Float64 {
		if from.Kind() == reflect.Bool || data == "" || !fits(reflect.ValueOf(data), reflect.Zero(to)) {
			return nil, fmt.Errorf("%q is not a number of type %v", fmt.Sprint(data), to)
		}
	}
	return data, nil
}

// fits reports whether a number keeps its value when it gets the type of to. It accepts strings, which are parsed
// later.
func fits(v, to reflect.Value) bool {
	switch {
	case v.CanFloat() && !to.CanFloat():
		return v.Float() == math.Trunc(v.Float()) && math.Abs(v.Float()) < 1<<53
	case v.CanInt() && to.CanInt():
		return !to.OverflowInt(v.Int())
	case v.CanInt() && to.CanUint():
		return v.Int() >= 0 && !to.OverflowUint(uint64(v.Int()))
	case v.CanUint() && to.CanUint():
		return !to.OverflowUint(v.Uint())
	}
	return true
}

// unknown returns an error for an unknown key or variable. site.yaml nests the settings of each daemon under a prefix,
// so it suggests the known names that end with nested. Without any, it suggests the most similar one.
func unknown(what, name, nested string, known []string) error {
	longer := slices.DeleteFunc(slices.Clone(known), func(key string) bool { return !strings.HasSuffix(key, nested) })
	if len(longer) > 0 {
		slices.Sort(longer)
		return fmt.Errorf("%w: %s (did you mean %s?)", ErrUnknown, what, strings.Join(longer, " or "))
	}
	if best := Similar(name, known); best != "" {
		return fmt.Errorf("%w: %s (did you mean %s?)", ErrUnknown, what, best)
	}
	return fmt.Errorf("%w: %s", ErrUnknown, what)
}

// Similar returns the known name that name is probably a misspelling of, or "".
func Similar(name string, known []string) string {
	best, dist := "", len(name)/3+1 // names with more differences are not similar
	for _, k := range slices.Sorted(slices.Values(known)) {
		if d := distance(name, k); d < dist {
			best, dist = k, d
		}
	}
	return best
}

// distance returns the Levenshtein distance between a and b.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diag := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			diag, row[j+1] = row[j+1], min(row[j+1]+1, row[j]+1, diag+cost)
		}
	}
	return row[len(b)]
}
