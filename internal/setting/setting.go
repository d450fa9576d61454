// Package setting describes the settings of functions in one table, and derives a new version from the previous one, a
// Patch and what was detected in the code. Flags, app.yaml, the gateway, the catalog and listings all read the table.
// It does no I/O, and leaves the validation of values to package api. The table is safe for concurrent use; a Patch is
// not.
package setting

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/assert"
)

// Setting is a row of the table.
type Setting struct {
	// Key is the name of the flag, and the key in app.yaml and in plans.
	Key string
	// Help describes the flag. A setting without it has no flag, and no key in app.yaml.
	Help string
	// Field is the path of the stored value in api.Function, or in api.Controls for a row of Controls. It is empty if
	// nothing is stored.
	Field string
	// Option names the field of Options that gets the flag's value, if that is not stored as it is.
	Option string
	// JSON is the path of Field in the HTTP API (default: Key with '_' for '-').
	JSON string
	// Log is the oldest version of the replicated log that has Field (default 1). It never changes after a release.
	Log int
	// Inherit says what a new version does with the previous value.
	Inherit Inheritance
	// Fits reports whether a version's runtime supports its value; nil means always. An inherited value that does not
	// fit is dropped. A given one is left to validation.
	Fits func(*api.Function) bool
	// Default is the value of a first version, as the flag takes it.
	Default string
	// Choices are offered by shell completion.
	Choices []string
	// File: the flag's value is a path, which app.yaml resolves relative to itself.
	File bool
	// Label makes "rubato functions NAME" and the dashboard show a value that is set. They show On for a Boolean.
	Label, On string

	control bool
	syntax  syntax
	index   []int // of Field
}

// Inheritance is what a new version does with a setting that its Patch does not have.
type Inheritance int

const (
	// Kept settings stay as they are.
	Kept Inheritance = iota
	// Merged settings are maps. They keep the entries that the patch does not have.
	Merged
	// Detected settings come from the new code. See Patch.Repeat for those that a user has chosen.
	Detected
)

var byKey = map[string]*Setting{}

// All has every row: Versioned, Controls and Instructions.
var All = slices.Concat(Versioned, Controls, Instructions)

func init() {
	for _, s := range Controls {
		s.control = true
	}
	for _, s := range All {
		assert.That(byKey[s.Key] == nil, "setting %s has two rows", s.Key)
		byKey[s.Key], s.JSON, s.Log = s, cmp.Or(s.JSON, strings.ReplaceAll(s.Key, "-", "_")), max(s.Log, 1)
		if s.Field != "" {
			s.index = indexOf(reflect.TypeOf(s.stored(nil, nil)), s.Field)
		}
		if s.Help != "" && s.syntax.parse == nil {
			s.syntax = syntaxOf(s.input(&Patch{}).Type())
		}
	}
}

// Find returns the row with this key, or nil.
func Find(key string) *Setting { return byKey[key] }

// row is Find for keys that the program spells out.
func row(key string) *Setting {
	assert.That(byKey[key] != nil, "no setting %q", key)
	return byKey[key]
}

// Type names the syntax of the flag's value as pflag does, such as bool, duration or stringArray.
func (s *Setting) Type() string { return s.syntax.name }

// indexOf resolves a path such as "HTTP.Public" in a struct.
func indexOf(t reflect.Type, path string) (index []int) {
	for name := range strings.SplitSeq(path, ".") {
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		f, ok := t.FieldByName(name)
		assert.That(ok, "%v has no field %s", t, name)
		t, index = f.Type, append(index, f.Index...)
	}
	return index
}

// read returns the row's Field in what root points to. Behind a nil pointer it is a zero value.
func (s *Setting) read(root any) reflect.Value {
	v := reflect.ValueOf(root).Elem()
	if f, err := v.FieldByIndexErr(s.index); err == nil {
		return f
	}
	return reflect.Zero(v.Type().FieldByIndex(s.index).Type)
}

// write returns the row's Field, to be set. It copies the structs that it reaches by pointer, since versions share
// them.
func (s *Setting) write(root any) reflect.Value {
	v := reflect.ValueOf(root).Elem()
	for _, i := range s.index {
		if v.Kind() == reflect.Pointer {
			own := reflect.New(v.Type().Elem())
			if !v.IsNil() {
				own.Elem().Set(v.Elem())
			}
			v.Set(own)
			v = own.Elem()
		}
		v = v.Field(i)
	}
	return v
}

// isSet treats an empty list or map like a missing one.
func isSet(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() > 0
	}
	return !v.IsZero()
}

// stored returns what the row's Field is a path in.
func (s *Setting) stored(f *api.Function, c *api.Controls) any {
	if s.control {
		return c
	}
	return f
}

func (s *Setting) in(root any) bool { return isSet(s.read(root)) }

func (s *Setting) copy(to, from any) {
	if s.in(to) || s.in(from) { // or it would create an empty struct
		s.write(to).Set(s.read(from))
	}
}

// Clear resets the stored value to its default, in a version or in its function's controls.
func (s *Setting) Clear(f *api.Function, c *api.Controls) {
	var empty Patch
	if s.Default != "" {
		_ = empty.Parse(s.Key, s.Default) // a test checks it
	}
	if s.Field != "" {
		s.copy(s.stored(f, c), s.stored(&empty.function, &empty.controls))
	}
}

// text formats the value that a version has.
func (s *Setting) text(f *api.Function, separator string) string {
	var parts []string
	switch v := s.read(f).Interface().(type) {
	case []string:
		parts = v
	case []api.Layer:
		for _, l := range v {
			parts = append(parts, l.Name)
		}
	case map[string]string:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if v[name] != name {
				name += "=" + v[name]
			}
			parts = append(parts, name)
		}
	case *api.Web:
		return fmt.Sprint(v != nil)
	default:
		return fmt.Sprint(v)
	}
	return strings.Join(parts, separator)
}

// Describe returns "LABEL: VALUE" for each setting that has a label, and a value in f.
func Describe(f *api.Function) (lines []string) {
	for _, s := range Versioned {
		if s.Label != "" && s.in(f) {
			lines = append(lines, s.Label+": "+cmp.Or(s.On, s.text(f, ", ")))
		}
	}
	return lines
}
