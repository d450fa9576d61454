package conf

import (
	"encoding"
	"reflect"
	"strings"
)

// A list of records is a slice of structs that implement encoding.TextUnmarshaler. In a file, each record is a mapping
// or a string. Its flag can be repeated, and its environment variable separates records by spaces.

// isRecords reports whether the setting is a list of records.
func (l leaf) isRecords() bool {
	t := l.value.Type()
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct &&
		reflect.PointerTo(t.Elem()).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// records returns a list of records as it is written in a file, with Redacted for its secrets.
func (l leaf) records() []map[string]any {
	out := make([]map[string]any, l.value.Len())
	for i := range out {
		out[i] = map[string]any{}
		fields, _ := walk(l.value.Index(i).Addr().Interface()) // the type has been checked
		for _, f := range fields {
			setPath(out[i], f.path, f.redacted())
		}
	}
	return out
}

// setPath adds a value to nested maps.
func setPath(m map[string]any, path string, value any) {
	name, rest, nested := strings.Cut(path, ".")
	if !nested {
		m[name] = value
		return
	}
	below, ok := m[name].(map[string]any)
	if !ok {
		below = map[string]any{}
		m[name] = below
	}
	setPath(below, rest, value)
}
