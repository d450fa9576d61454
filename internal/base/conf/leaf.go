package conf

import (
	"fmt"
	"reflect"
	"strings"
	"time"
)

// leaf is one setting: a field that holds a value.
type leaf struct {
	path   string // names of the surrounding structs and of the field, joined by '.'
	doc    string
	secret bool
	auto   bool          // see Auto
	unless string        // the path of the setting that turns its default off, if any
	value  reflect.Value // the field itself
}

var (
	durationType = reflect.TypeFor[time.Duration]()
	stringsType  = reflect.TypeFor[[]string]()
	mapType      = reflect.TypeFor[map[string]string]()
)

// walk lists the settings of a struct, in the order of its fields. cfg is a pointer to the struct.
func walk(cfg any) ([]leaf, error) {
	v := reflect.ValueOf(cfg)
	if v.Kind() != reflect.Pointer || v.IsNil() || v.Elem().Kind() != reflect.Struct {
		return nil, fmt.Errorf("conf walk: %T is not a pointer to a struct", cfg)
	}
	return walkStruct(v.Elem(), "", nil)
}

func walkStruct(v reflect.Value, prefix string, out []leaf) ([]leaf, error) {
	for i := range v.NumField() {
		f := v.Type().Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("koanf"), ",")
		squash := options == "squash"
		if name == "-" || name == "" && !squash {
			continue
		}
		path := prefix
		if !squash {
			path += name
		}
		l := leaf{path: path, doc: f.Tag.Get("doc"), secret: f.Tag.Get("secret") == "true", value: v.Field(i)}
		l.auto = f.Tag.Get("auto") == "true"
		if sibling := f.Tag.Get("unless"); sibling != "" {
			l.unless = prefix + sibling
		}
		switch {
		case !f.IsExported() || strings.Contains(name, "."):
			return nil, fmt.Errorf("conf walk: field %s (%q): want an exported field, and a name without '.'", f.Name, name)
		case l.isRecords():
			if _, err := walkStruct(reflect.New(f.Type.Elem()).Elem(), path+".", nil); err != nil {
				return nil, err
			}
			out = append(out, l)
		case l.supported():
			out = append(out, l)
		case f.Type.Kind() == reflect.Struct:
			if !squash {
				path += "."
			}
			var err error
			if out, err = walkStruct(v.Field(i), path, out); err != nil {
				return nil, err
			}
		default:
			return nil, fmt.Errorf("conf walk: %s: type %v is not supported", path, f.Type)
		}
	}
	return out, nil
}

func (l leaf) supported() bool {
	switch k := l.value.Kind(); k {
	case reflect.String, reflect.Bool, reflect.Float32, reflect.Float64:
		return true
	case reflect.Slice:
		return l.value.Type().ConvertibleTo(stringsType) && l.value.Type().Elem().Kind() == reflect.String
	case reflect.Map:
		return l.value.Type() == mapType
	default:
		return k >= reflect.Int && k <= reflect.Uint64
	}
}

// split turns the value of an environment variable into what a file would have. Lists have commas; maps are k=v pairs.
func (l leaf) split(value string) any {
	switch l.value.Kind() {
	case reflect.Slice:
		if l.isRecords() {
			return strings.Fields(value)
		}
		if value == "" {
			return []string{}
		}
		return strings.Split(value, ",")
	case reflect.Map:
		m := map[string]any{}
		for pair := range strings.SplitSeq(value, ",") {
			if k, v, _ := strings.Cut(pair, "="); k != "" {
				m[k] = v
			}
		}
		return m
	}
	return value
}

func paths(leaves []leaf) []string {
	out := make([]string, len(leaves))
	for i, l := range leaves {
		out[i] = l.path
	}
	return out
}
