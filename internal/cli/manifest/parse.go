package manifest

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
)

// Parse reads the content of the file with this name. It leaves the values of functions' settings to the caller.
// variables replace the file's defaults. The result has all that could be read, and its Err the rest.
func Parse(name string, content []byte, variables map[string]Value) *File {
	f := &File{name: name}
	root := f.document(content)
	if root == nil || !f.expand(root, variables) {
		return f
	}
	named := root.Kind != yaml.MappingNode // one error is enough
	for _, p := range f.pairs(root, "want the keys app and functions") {
		switch {
		case p.key == "app":
			f.App, named = p.value.Value, true
			for _, m := range messages(api.CheckName("app", f.App)) {
				f.errorf(p.line, "%s", m)
			}
		case p.key == "functions":
			keys := functionKeys()
			for _, p := range f.pairs(p.value, "functions: want a mapping of names to settings") {
				f.Functions = append(f.Functions, f.function(p, keys))
			}
		case p.key == "schedules":
			for _, p := range f.pairs(p.value, "schedules: want a mapping of names to settings") {
				f.Schedules = append(f.Schedules, f.schedule(p))
			}
		case p.key == "sources":
			for _, p := range f.pairs(p.value, "sources: want a mapping of names to settings") {
				f.Sources = append(f.Sources, f.source(p))
			}
		case p.key == "rollout":
			f.Rollout = f.rollout(p)
		case p.key == "brokers":
			f.errorf(p.line, "brokers do not belong in the file: an operator names them in the schedulers' settings")
		case p.key == variablesKey: // expand has read them
		case p.key == "secrets":
			f.errorf(p.line, "secrets do not belong in the file: store them with rubato secret set NAME, and name "+
				"them in a function's key secret")
		case !strings.HasPrefix(p.key, "x-"): // a place for anchors, as in Docker Compose
			f.errorf(p.line, "unknown key %.80q%s", p.key,
				suggest(p.key, []string{"app", variablesKey, "functions", "schedules", "sources", "rollout"}))
		}
	}
	if !named {
		f.errorf(root.Line, `the application has no name: add a line such as "app: shop"`)
	}
	return f
}

func (f *File) function(p pair, keys []key) *Function {
	fn := &Function{Entry: f.entry(p, keys)}
	var sources []string
	for _, key := range []string{Path, "image", "example"} {
		if fn.Value(key) != "" {
			sources = append(sources, key)
		}
	}
	if len(sources) > 1 {
		f.Reject(&fn.Entry, fn.LineOf(sources[1]), "want only one of %s", strings.Join(sources, " and "))
	} else if len(sources) == 0 && !fn.Broken {
		f.Reject(&fn.Entry, fn.Line, "no code: want one of the keys path, image and example")
	}
	for _, m := range messages(api.CheckFunction(fn.Name)) {
		fn.Broken = true
		f.errorf(fn.Line, "%s", m)
	}
	return fn
}

func (f *File) schedule(p pair) *Schedule {
	s := &Schedule{Entry: f.entry(p, scheduleKeys)}
	s.Spec = api.Schedule{
		Cron: s.Value("cron"), Function: s.Value("function"), TimeZone: s.Value("time-zone"),
		Payload: s.Value("payload"), Zone: s.Value("zone"), Overlap: s.Value("overlap") == "true",
		Path: s.Value("path"), Method: strings.ToUpper(s.Value("method")), RepeatTicks: s.Value("repeat-ticks") == "true",
	}
	if (s.Spec.Cron == "" || s.Spec.Function == "") && !s.Broken {
		f.Reject(&s.Entry, s.Line, "a schedule needs the keys cron and function")
	}
	return s
}

func (f *File) entry(of pair, keys []key) Entry {
	e, before := Entry{Name: of.key, Line: of.line}, len(f.problems)
	var names []string
	for _, k := range keys {
		names = append(names, k.name)
	}
	for _, p := range f.pairs(of.value, of.key+": want settings as KEY: VALUE") {
		if i := slices.Index(names, p.key); i < 0 {
			f.Reject(&e, p.line, "unknown key %.80q%s", p.key, suggest(p.key, names))
		} else if values, want := f.values(p.value, keys[i].kind); want != "" {
			f.Reject(&e, p.line, "%s: %s", p.key, want)
		} else if p.key == "env" && slices.ContainsFunc(values, func(v string) bool { return !strings.Contains(v, "=") }) {
			f.Reject(&e, p.line, "env: want NAME=VALUE in a list, or NAME: VALUE") // without the text: it may be a secret
		} else {
			e.Settings = append(e.Settings, Setting{p.key, p.line, values})
		}
	}
	e.Broken = len(f.problems) > before
	return e
}

// booleans include those of YAML 1.1.
var booleans = map[string]bool{"true": true, "yes": true, "on": true, "false": false, "no": false, "off": false}

// values converts a node, or says what is wrong with it. Scalars keep their text, so 1.10 and 007 stay as they are.
func (f *File) values(n *yaml.Node, kind string) (values []string, want string) {
	switch repeatable := kind == kindList || kind == kindPairs; {
	case isNull(n) && repeatable:
		return nil, ""
	case isNull(n):
		return nil, "no value: set one, or remove the key"
	case kind == kindPairs && n.Kind == yaml.MappingNode:
		for _, p := range f.pairs(n, "") {
			if p.value.Kind != yaml.ScalarNode || isNull(p.value) || strings.Contains(p.key, "=") {
				f.errorf(p.line, `%.80q: want NAME: VALUE, with quotes around a value that is empty, null or JSON`, p.key)
			}
			values = append(values, p.key+"="+p.value.Value)
		}
		return values, ""
	case repeatable:
		for _, item := range items(n) {
			if item.Kind != yaml.ScalarNode || isNull(item) {
				return nil, "want a value or a list of values"
			}
			values = append(values, item.Value)
		}
		return values, ""
	case kind == kindJSON && n.Kind != yaml.ScalarNode:
		return []string{f.toJSON(n)}, ""
	case n.Kind != yaml.ScalarNode:
		return nil, "want one value, not a list or a mapping"
	case kind == kindBool:
		b, ok := booleans[strings.ToLower(n.Value)]
		if !ok {
			return nil, "want true or false"
		}
		return []string{strconv.FormatBool(b)}, ""
	}
	return []string{n.Value}, ""
}
