package manifest

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Value is what the user has set a variable to.
type Value struct {
	Text string
	// Source says where, such as "--var".
	Source string
}

const (
	variablesKey = "variables"
	variableName = `[A-Za-z_][A-Za-z0-9_]*`
	// maxVariables limits the variables of a file. One with more is rejected.
	maxVariables = 256
)

var (
	isVariableName = regexp.MustCompile(`^` + variableName + `$`).MatchString
	// reference matches ${NAME}, and the start of a shell's ${NAME:-DEFAULT} and the like. A further $ escapes it.
	reference = regexp.MustCompile(`\$?\$\{` + variableName + `(?:\}|:?[-?=+])`)
	// isBareReference matches a value that is only $NAME.
	isBareReference = regexp.MustCompile(`^\$[A-Z][A-Z0-9_]*$`).MatchString
)

func referenced(ref string) (name string) { return strings.Trim(ref, "${}") }

// Escape returns the value of a file that stands for a text.
func Escape(text string) string {
	return reference.ReplaceAllStringFunc(text, func(ref string) string {
		return strings.Replace(ref, "${", "$${", 1)
	})
}

// expand replaces the references to declared variables in the document's values, and in the names of its entries. It
// works on parsed scalars, so a value cannot change the structure or a line number. After false, the rest of the file
// would only show consequences of the reported errors.
func (f *File) expand(root *yaml.Node, given map[string]Value) bool {
	// A scratch file takes the errors of these mappings, since Parse reads them again.
	top := new(File).pairs(root, "")
	declared := pair{line: root.Line, value: &yaml.Node{}}
	if i := slices.IndexFunc(top, func(p pair) bool { return p.key == variablesKey }); i >= 0 {
		declared = top[i]
	}
	e := expansion{file: f, budget: maxExpanded, seen: map[*yaml.Node]bool{declared.value: true}}
	if e.values = f.variables(declared, given); len(f.problems) > 0 {
		return false
	}
	e.names, e.checked = slices.Collect(maps.Keys(e.values)), map[unexpanded]bool{}
	for _, p := range new(File).pairs(declared.value, "") {
		if _, isSet := given[p.key]; !isSet && !isBareReference(p.value.Value) {
			e.checkUnexpanded(p.value, false)
			e.values[p.key] = reference.ReplaceAllStringFunc(p.value.Value, e.replace) // only escapes are left
		}
	}
	for _, p := range top {
		if p.key == "functions" || p.key == "schedules" || p.key == "sources" {
			e.keys(p.value)
			e.walk(p.value, false) // before the anchors, whose use decides whether a shell reads them
		}
	}
	e.walk(root, false)
	if budget := maxExpanded; e.budget < 0 || !fits(root, maxDepth, &budget) {
		f.errorf(declared.line, "with its variables expanded, the file has more than %d MiB", maxExpanded>>20)
		return false
	}
	return true
}

// variables returns the value of each declared variable.
func (f *File) variables(block pair, given map[string]Value) map[string]string {
	declared := f.pairs(block.value, "variables: want a mapping of names to defaults")
	if len(declared) > maxVariables {
		f.errorf(block.line, "%d variables: want at most %d", len(declared), maxVariables)
		return nil
	}
	values, names := map[string]string{}, []string{}
	for _, p := range declared {
		values[p.key], names = p.value.Value, append(names, p.key)
	}
	isDeclared := func(ref string) bool { return slices.Contains(names, referenced(ref)) }
	for _, p := range declared {
		switch v, isSet := given[p.key]; {
		case !isVariableName(p.key):
			f.errorf(p.line, "variable %.80q: want letters, digits and '_', not beginning with a digit", p.key)
		case p.value.Kind != yaml.ScalarNode:
			f.errorf(p.line, "variable %s: want one value as its default, or none if it is required", p.key)
		case slices.ContainsFunc(reference.FindAllString(p.value.Value, -1), isDeclared):
			f.errorf(p.line, "variable %s: a default cannot use a variable", p.key)
		case isSet:
			values[p.key] = v.Text
		case isNull(p.value):
			f.errorf(p.line, "variable %s is required: set it with --var %[1]s=VALUE or --var-file", p.key)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.Contains(names, name) {
			f.errorf(block.line, "%s sets %.80q, which is not declared under variables%s", given[name].Source, name,
				suggestVariable(name, names))
		}
	}
	return values
}

func suggestVariable(name string, names []string) string {
	if s := suggest(name, names); s != "" {
		return s
	}
	return suggest(strings.ToUpper(name), names)
}

// expansion is one pass over a document.
type expansion struct {
	file   *File
	values map[string]string
	names  []string
	budget int                 // bytes that values may still add
	seen   map[*yaml.Node]bool // aliases lead to a node again, and values must not be expanded
	// checked are the first maxProblems references that are not expanded.
	checked map[unexpanded]bool
}

// unexpanded is a reference that stays in a value, and whether a shell reads that.
type unexpanded struct {
	ref   string
	shell bool
}

// walk expands the values below n. If a shell reads them, they can refer to its variables.
func (e *expansion) walk(n *yaml.Node, shell bool) {
	if n = resolved(n); e.seen[n] {
		return
	}
	e.seen[n] = true
	e.checkUnexpanded(n, shell)
	n.Value = reference.ReplaceAllStringFunc(n.Value, e.replace)
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode {
			e.walk(child, shell)
		} else if i%2 == 1 {
			e.walk(child, n.Content[i-1].Value == "command")
		}
	}
}

// keys expands the keys of a mapping, and of those that it merges.
func (e *expansion) keys(n *yaml.Node) {
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		if e.walk(n.Content[i], false); n.Content[i].ShortTag() == "!!merge" {
			for _, source := range items(resolved(n.Content[i+1])) {
				e.keys(source)
			}
		}
	}
}

func (e *expansion) replace(ref string) string {
	value, declared := e.values[referenced(ref)]
	switch {
	case strings.HasPrefix(ref, "$$"):
		return ref[1:]
	case !declared:
		return ref
	}
	if e.budget -= len(value); e.budget < 0 {
		return ""
	}
	return value
}

// checkUnexpanded reports what looks like a variable, but would stay in a value. As a key or a password, that text would
// work, and anybody could guess it.
func (e *expansion) checkUnexpanded(n *yaml.Node, shell bool) {
	report := func(to *[]string, ref, problem string) {
		if key := (unexpanded{ref, shell}); !e.checked[key] && len(e.checked) < maxProblems {
			e.checked[key] = true
			*to = append(*to, fmt.Sprintf("%s:%d: %.80s %s", e.file.name, n.Line, ref, problem))
		}
	}
	if isBareReference(n.Value) && !shell && n.Value != "$LATEST" {
		report(&e.file.objections, n.Value, "is not expanded: write ${NAME}. For the text itself, make it the default "+
			"of a variable")
	}
	const escape = ". For the text itself, write $${"
	for _, ref := range reference.FindAllString(n.Value, -1) {
		if _, declared := e.values[referenced(ref)]; declared || strings.HasPrefix(ref, "$$") {
			continue
		}
		isPlain := strings.HasSuffix(ref, "}")
		switch similar := suggestVariable(referenced(ref), e.names); {
		case shell && isPlain && similar != "":
			report(&e.file.warnings, ref, "is not declared, and stays as it is"+similar)
		case shell:
		case isPlain:
			report(&e.file.objections, ref, "is not declared"+similar+": declare it under variables, or use a secret"+escape)
		default: // the rest may be a secret
			report(&e.file.objections, ref+"...}", "is not expanded: write ${NAME}, and its default under variables"+escape)
		}
	}
}
