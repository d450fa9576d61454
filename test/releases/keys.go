// Package releases tests that this version reads the messages and the stored data of every release. testdata has a
// directory for each release, which record.sh wrote with that release's own code. The script compiles this package in
// the release's source tree, so it imports only the standard library.
package releases

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Key is one msgpack key of a struct.
type Key struct {
	Struct string // for example "wire.Hello"
	Name   string // the key itself
	Field  string // the field that it encodes
	Type   string // without pointers, and without the names of types other than structs
}

// String returns the key as a line of keys.txt.
func (k Key) String() string { return fmt.Sprint(k.Struct, " ", k.Name, " ", k.Field, " ", k.Type) }

// Keys returns the keys of these structs and of all structs inside them, sorted.
func Keys(structs ...any) []Key {
	w := walk{seen: map[reflect.Type]bool{}}
	for _, s := range structs {
		w.describe(reflect.TypeOf(s))
	}
	slices.SortFunc(w.keys, func(a, b Key) int { return strings.Compare(a.String(), b.String()) })
	return w.keys
}

type walk struct {
	seen map[reflect.Type]bool
	keys []Key
}

// describe returns Key.Type of t, and collects the keys of the structs in it.
func (w *walk) describe(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return w.describe(t.Elem())
	case reflect.Slice, reflect.Array:
		return "[]" + w.describe(t.Elem())
	case reflect.Map:
		return "map[" + w.describe(t.Key()) + "]" + w.describe(t.Elem())
	case reflect.Struct:
		if w.seen[t] {
			return t.String()
		}
		w.seen[t] = true
		for _, f := range encodedFields(t) {
			typ := w.describe(f.Type)
			w.keys = append(w.keys, Key{t.String(), keyOf(f), f.Name, typ})
		}
		return t.String()
	default:
		return t.Kind().String()
	}
}

// encodedFields returns the fields that msgpack encodes. Those of embedded structs are inlined.
func encodedFields(t reflect.Type) []reflect.StructField {
	return slices.DeleteFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.Anonymous || !f.IsExported() || keyOf(f) == "-"
	})
}

func keyOf(f reflect.StructField) string {
	if key, _, _ := strings.Cut(f.Tag.Get("msgpack"), ","); key != "" {
		return key
	}
	return f.Name
}

// Fill sets every encoded field of the struct that p points to, so that no key is omitted. Neighbouring numbers and
// strings differ, so that swapped keys show.
func Fill(p any) { new(filler).fill(reflect.ValueOf(p).Elem()) }

// filler counts the values that it has set.
type filler int

func (n *filler) fill(v reflect.Value) {
	*n = *n%100 + 1 // fits every numeric type
	switch {
	case v.CanInt():
		v.SetInt(int64(*n))
	case v.CanUint():
		v.SetUint(uint64(*n))
	case v.CanFloat():
		v.SetFloat(float64(*n) + 0.5)
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString(fmt.Sprint("s", int(*n)))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		n.fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		n.fill(v.Index(0))
	case reflect.Array:
		n.fill(v.Index(0))
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		n.fill(key)
		n.fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Struct:
		for _, f := range encodedFields(v.Type()) {
			n.fill(v.FieldByIndex(f.Index))
		}
	}
}
