package importer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/internal/base/bom"
)

// A document consists of nil, string, []any and object. Numbers and booleans keep their text.
type object = map[string]any

// Limits of a document with its aliases expanded. One that exceeds them is rejected.
const (
	maxDepth    = 64
	maxExpanded = 4 << 20 // bytes of all values, and nodeBytes for each
	nodeBytes   = 8
)

var errTooLarge = errors.New("it is too large or too deeply nested once its references are expanded")

// decode parses YAML or JSON. Tags such as !Ref become the objects that they abbreviate.
func decode(content []byte) (object, error) {
	text := bom.Decode(content)
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return nil, errors.New("not UTF-8, or UTF-16 with a byte order mark: save the file as UTF-8")
	}
	var root yaml.Node
	if json.Valid(text) { // the YAML library rejects some JSON, such as escaped surrogate pairs
		var doc any
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		if err := d.Decode(&doc); err != nil {
			return nil, err
		}
		root = *fromJSON(doc)
	} else if err := yaml.Unmarshal(text, &root); err != nil {
		return nil, err
	}
	c := converter{budget: maxExpanded}
	doc := c.convert(&root, maxDepth)
	if _, ok := doc.(object); !ok && doc != nil && c.err == nil {
		return nil, errors.New("want a mapping of keys to values")
	}
	return asObject(doc), c.err
}

func fromJSON(v any) *yaml.Node {
	n := &yaml.Node{}
	switch v := v.(type) {
	case nil:
	case []any:
		n.Kind = yaml.SequenceNode
		for _, item := range v {
			n.Content = append(n.Content, fromJSON(item))
		}
	case object:
		n.Kind = yaml.MappingNode
		for _, key := range keys(v) {
			n.Content = append(n.Content, fromJSON(key), fromJSON(v[key]))
		}
	default:
		n.Kind, n.Tag, n.Value = yaml.ScalarNode, "!!str", fmt.Sprint(v)
	}
	return n
}

type converter struct {
	budget int
	err    error
}

func (c *converter) convert(n *yaml.Node, depth int) (v any) {
	if c.budget -= nodeBytes + len(n.Value); c.budget < 0 || depth == 0 {
		c.err = errTooLarge
	}
	if c.err != nil {
		return nil
	}
	switch n.Kind {
	case yaml.DocumentNode:
		return c.convert(n.Content[0], depth)
	case yaml.AliasNode:
		return c.convert(n.Alias, depth-1)
	case yaml.MappingNode:
		v = c.mapping(n, depth)
	case yaml.SequenceNode:
		list := []any{}
		for _, item := range n.Content {
			list = append(list, c.convert(item, depth-1))
		}
		v = list
	case yaml.ScalarNode:
		if n.Tag != "!!null" {
			v = n.Value
		}
	}
	switch name, tagged := strings.CutPrefix(n.Tag, "!"); {
	case !tagged || name == "" || name[0] == '!':
		return v
	case name == "Ref" || name == "Condition":
		return object{name: v}
	default:
		return object{"Fn::" + name: v}
	}
}

func (c *converter) mapping(n *yaml.Node, depth int) object {
	own, all := object{}, object{}
	for i := 0; i < len(n.Content) && c.err == nil; i += 2 {
		key, value := asText(c.convert(n.Content[i], depth-1)), c.convert(n.Content[i+1], depth-1)
		if n.Content[i].Tag == "!!merge" {
			for _, source := range slices.Backward(asList(value)) {
				maps.Copy(all, asObject(source))
			}
			continue
		}
		if _, twice := own[key]; twice {
			c.err = fmt.Errorf("line %d: %.80q is already defined", n.Content[i].Line, key)
		}
		own[key] = value
	}
	maps.Copy(all, own)
	return all
}

// at returns the value under these keys, or nil. Everything in an unknown value is unknown.
func at(v any, path ...string) any {
	for _, key := range path {
		if isUnknown(v) {
			break
		}
		v = asObject(v)[key]
	}
	return v
}

// asText returns "" for anything but text.
func asText(v any) string {
	s, _ := v.(string)
	return s
}

// asObject returns nil for anything but an object.
func asObject(v any) object {
	o, _ := v.(object)
	return o
}

// asList returns the elements of a list, or else the value alone.
func asList(v any) []any {
	if list, ok := v.([]any); ok || v == nil {
		return list
	}
	return []any{v}
}

func keys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// otherKeys returns the keys of an object that have a value, except for the known ones.
func otherKeys(v any, known ...string) []string {
	return slices.DeleteFunc(keys(asObject(v)), func(key string) bool {
		return at(v, key) == nil || slices.Contains(known, key)
	})
}
