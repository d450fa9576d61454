package conf

import (
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/internal/base/duration"
)

// WriteYAML prints the configuration as a YAML file with comments. Load can read the file, except for secrets, which
// are replaced by Redacted. cfg is a pointer to the struct.
func WriteYAML(w io.Writer, cfg any) error {
	leaves, err := walk(cfg)
	if err != nil {
		return err
	}
	root := &yaml.Node{Kind: yaml.MappingNode}
	sections := map[string]*yaml.Node{"": root}
	for _, l := range leaves {
		value, err := l.node()
		if err != nil {
			return fmt.Errorf("conf print %s: %w", l.path, err)
		}
		parent, name := section(sections, l.path)
		key := &yaml.Node{Kind: yaml.ScalarNode, Value: name}
		if l.doc != "" {
			key.HeadComment = "# " + l.doc
		}
		parent.Content = append(parent.Content, key, value)
	}
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	if err := enc.Encode(root); err != nil {
		return fmt.Errorf("conf print: %w", err)
	}
	return enc.Close()
}

// Values returns all settings except secrets by their paths, with values as in a file. cfg is a pointer to the struct.
func Values(cfg any) (map[string]any, error) {
	leaves, err := walk(cfg)
	if err != nil {
		return nil, err
	}
	out := make(map[string]any, len(leaves))
	for _, l := range leaves {
		if !l.secret {
			out[l.path] = l.plain()
		}
	}
	return out, nil
}

// section returns the YAML mapping for a path, and the last name of the path. It makes the mapping if needed.
func section(sections map[string]*yaml.Node, path string) (*yaml.Node, string) {
	i := strings.LastIndexByte(path, '.')
	if i < 0 {
		return sections[""], path
	}
	if s, ok := sections[path[:i]]; ok {
		return s, path[i+1:]
	}
	parent, name := section(sections, path[:i])
	s := &yaml.Node{Kind: yaml.MappingNode}
	sections[path[:i]] = s
	parent.Content = append(parent.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name}, s)
	return s, path[i+1:]
}

// node returns the setting's value as YAML. It builds strings itself, because the encoder would take a '#' after a
// line break for a comment.
func (l leaf) node() (*yaml.Node, error) {
	v := l.redacted()
	switch v := v.(type) {
	case string:
		return text(v), nil
	case []string:
		n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, s := range v {
			n.Content = append(n.Content, text(s))
		}
		return n, nil
	case map[string]string:
		n := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
		for _, k := range slices.Sorted(maps.Keys(v)) {
			n.Content = append(n.Content, text(k), text(v[k]))
		}
		return n, nil
	}
	n := &yaml.Node{}
	return n, n.Encode(v)
}

func text(s string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}
	if strings.Contains(s, "\n") {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

// redacted is plain, or Redacted for a secret that is set.
func (l leaf) redacted() any {
	if l.secret && !l.value.IsZero() {
		return Redacted
	}
	return l.plain()
}

// plain returns the value as it is written in a file.
func (l leaf) plain() any {
	switch v := l.value; {
	case v.Type() == durationType:
		return time.Duration(v.Int()).String()
	case l.auto && v.Int() == Auto:
		return autoWord
	case l.isRecords():
		return l.records()
	case v.Kind() == reflect.Slice:
		return append([]string{}, v.Convert(stringsType).Interface().([]string)...) // never nil
	case v.Kind() == reflect.String:
		return v.String()
	}
	return l.value.Interface()
}

// BindFlags adds a flag for each setting. The flag's name is the setting's path, and its default is the current value.
// The flags do not change cfg: pass them to Load. cfg is a pointer to the struct.
func BindFlags(fs *pflag.FlagSet, cfg any) error {
	leaves, err := walk(cfg)
	if err != nil {
		return err
	}
	for _, l := range leaves {
		if fs.Lookup(l.path) != nil {
			return fmt.Errorf("conf flags: a flag %s exists already", l.path)
		}
		l.bind(fs)
	}
	return nil
}

func (l leaf) bind(fs *pflag.FlagSet) {
	v, usage := l.value, l.doc
	switch k := v.Kind(); {
	case l.secret:
		fs.String(l.path, "", usage+" (other users can see flags: prefer the file or the environment)")
	case v.Type() == durationType:
		fs.Duration(l.path, time.Duration(v.Int()), usage)
		f := fs.Lookup(l.path)
		f.Value = duration.Flag{Value: f.Value}
	case k == reflect.String, l.auto:
		fs.String(l.path, fmt.Sprint(l.plain()), usage)
	case k == reflect.Bool:
		fs.Bool(l.path, v.Bool(), usage)
	case l.isRecords():
		fs.StringArray(l.path, nil, usage)
	case k == reflect.Slice:
		fs.StringSlice(l.path, v.Convert(stringsType).Interface().([]string), usage)
	case k == reflect.Map:
		fs.StringToString(l.path, v.Interface().(map[string]string), usage)
	case v.CanInt():
		fs.Int64(l.path, v.Int(), usage)
	case v.CanUint():
		fs.Uint64(l.path, v.Uint(), usage)
	default:
		fs.Float64(l.path, v.Float(), usage)
	}
}
