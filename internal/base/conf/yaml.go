package conf

import (
	"fmt"

	"go.yaml.in/yaml/v3"
)

// Limits of a configuration file, beside MaxFileBytes. A file that exceeds one is rejected.
const (
	maxDepth    = 16 // of mappings, lists and aliases
	maxKeyBytes = 256
	maxValues   = MaxFileBytes // after aliases are expanded
)

// parseYAML returns the top-level mapping of a document. It takes linear time, unlike yaml.Unmarshal, which compares
// all pairs of keys in a mapping to find duplicates.
func parseYAML(text []byte) (map[string]any, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil || len(doc.Content) == 0 {
		return nil, err
	}
	v, err := new(converter).value(doc.Content[0], 0)
	top, ok := v.(map[string]any)
	if err == nil && !ok && v != nil {
		err = fmt.Errorf("yaml: line %d: want settings as KEY: VALUE", doc.Content[0].Line)
	}
	return top, err
}

// converter turns YAML nodes into maps, slices and scalars.
type converter struct{ values int }

func (c *converter) value(n *yaml.Node, depth int) (v any, err error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("yaml: line %d: nested more than %d levels deep", n.Line, maxDepth)
	}
	if c.values++; c.values > maxValues {
		return nil, fmt.Errorf("yaml: aliases expand to more than %d values", maxValues)
	}
	switch n.Kind {
	case yaml.AliasNode:
		return c.value(n.Alias, depth+1)
	case yaml.MappingNode:
		return c.mapping(n, depth)
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, item := range n.Content {
			if list[i], err = c.value(item, depth+1); err != nil {
				return nil, err
			}
		}
		return list, nil
	}
	err = n.Decode(&v)
	return v, err
}

func (c *converter) mapping(n *yaml.Node, depth int) (map[string]any, error) {
	out, lines := map[string]any{}, map[string]int{}
	for i := 0; i < len(n.Content); i += 2 {
		key, line := n.Content[i], n.Content[i].Line
		if key.Kind == yaml.AliasNode {
			key = key.Alias
		}
		switch first, twice := lines[key.Value]; {
		case key.Kind != yaml.ScalarNode:
			return nil, fmt.Errorf("yaml: line %d: a key cannot be a list or a mapping", line)
		case len(key.Value) > maxKeyBytes:
			return nil, fmt.Errorf("yaml: line %d: key of %d bytes: want at most %d", line, len(key.Value), maxKeyBytes)
		case twice:
			return nil, fmt.Errorf("yaml: line %d: key %q already defined at line %d", line, key.Value, first)
		}
		lines[key.Value] = line
		v, err := c.value(n.Content[i+1], depth+1)
		if err != nil {
			return nil, err
		}
		if key.ShortTag() != "!!merge" {
			out[key.Value] = v
		} else if !mergeInto(out, v) {
			return nil, fmt.Errorf("yaml: line %d: << wants a mapping or a list of mappings", line)
		}
	}
	return out, nil
}

// mergeInto applies a merge key: it adds the entries that dst lacks. It returns false if v has anything but mappings.
func mergeInto(dst map[string]any, v any) bool {
	sources, ok := v.([]any)
	if !ok {
		sources = []any{v}
	}
	for _, source := range sources {
		entries, ok := source.(map[string]any)
		if !ok {
			return false
		}
		for key, value := range entries {
			if _, set := dst[key]; !set {
				dst[key] = value
			}
		}
	}
	return true
}
