package manifest

import (
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"sort"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/internal/base/bom"
)

// Limits of a document with its aliases expanded. One that exceeds them is rejected.
const (
	maxDepth    = 32
	maxExpanded = 4 * MaxBytes // bytes of all values, and one for each node
)

// document returns the root of the file's YAML document, or nil after an error.
func (f *File) document(content []byte) *yaml.Node {
	text, ok := f.decode(content)
	if !ok {
		return nil
	}
	docs, err := documents(text)
	switch budget := maxExpanded; {
	case err != nil:
		f.syntaxError(text, err)
	case len(docs) == 0:
		f.errorf(1, "the file is empty: want the keys app and functions")
	case len(docs) > 1:
		f.errorf(docs[1].Line, "a second YAML document: want one application in a file")
	case !fits(docs[0], maxDepth, &budget):
		f.errorf(1, "with its aliases expanded, the file has more than %d MiB or %d levels", maxExpanded>>20, maxDepth)
	default:
		return docs[0].Content[0]
	}
	return nil
}

// documents returns the documents that are not empty.
func documents(text string) (docs []*yaml.Node, _ error) {
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		doc := &yaml.Node{}
		switch err := d.Decode(doc); {
		case errors.Is(err, io.EOF):
			return docs, nil
		case err != nil:
			return nil, err
		case len(doc.Content) > 0 && !isNull(doc.Content[0]):
			docs = append(docs, doc)
		}
	}
}

// decode returns the content as UTF-8 with LF line endings.
func (f *File) decode(b []byte) (text string, ok bool) {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(bom.Decode(b)))
	for i, line := range strings.Split(text, "\n") {
		if !utf8.ValidString(line) || strings.Contains(line, "\x00") {
			f.errorf(i+1, "not UTF-8, or UTF-16 with a byte order mark: save the file as UTF-8")
			return "", false
		}
	}
	return text, true
}

// fits reports whether a node is within the limits. Afterwards, no walk of the document needs its own.
func fits(n *yaml.Node, depth int, budget *int) bool {
	if *budget -= 1 + len(n.Value); *budget < 0 || depth == 0 {
		return false
	}
	for _, child := range n.Content {
		if !fits(child, depth-1, budget) {
			return false
		}
	}
	return n.Alias == nil || fits(n.Alias, depth-1, budget)
}

var errorPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)

// causes are frequent reasons for syntax errors, which the YAML library describes in terms of its scanner.
var causes = []struct {
	line *regexp.Regexp
	text string
}{
	{regexp.MustCompile(`^ *\t\s*[^\s#]`), "a tab in the indentation: YAML allows only spaces"},
	{regexp.MustCompile(`^ *\x{a0}`), "a no-break space in the indentation: YAML allows only spaces"},
	{
		regexp.MustCompile(`^\s*(?:[\w-]+:|-)\s+\[?(?:\*(?:\W|$)|@)`),
		`a value that begins with * or @ needs quotes, as in "*/5 * * * *"`,
	},
	{
		regexp.MustCompile(`^\s*(?:[\w${}-]+:|-)\s+[\[{](?:[^"']|"[^"]*"|'[^']*')*\$\{`),
		`a variable between [ ] or { } needs quotes, as in ["${NAME}"]`,
	},
	{regexp.MustCompile(`^\s*[\w-]+:\s+[^\s"'\[{#&][^#]*:\s`), `a value that contains ": " needs quotes`},
}

// syntaxError reports an error of the YAML library. That names no line, or the one where the enclosing block begins, so
// this searches for the shortest beginning of the text that has the same error.
func (f *File) syntaxError(text string, err error) {
	lines := strings.SplitAfter(text, "\n")
	at := sort.Search(len(lines)-1, func(i int) bool {
		_, got := documents(strings.Join(lines[:i+1], ""))
		return got != nil && got.Error() == err.Error()
	})
	message := "invalid YAML: " + errorPrefix.ReplaceAllString(err.Error(), "")
	if strings.HasSuffix(message, "expected key") || strings.Contains(message, "mapping values") {
		message += " (check the indentation)"
	}
	for _, c := range causes {
		if c.line.MatchString(lines[at]) {
			message = c.text
			break
		}
	}
	f.errorf(at+1, "%s", message)
}

// pair is an entry of a mapping. Its value is no alias.
type pair struct {
	key   string
	line  int
	value *yaml.Node
}

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

// pairs returns the entries of a mapping, followed by those that "<<" adds. A key without a value counts as an empty
// mapping. For anything else, it reports want.
func (f *File) pairs(n *yaml.Node, want string) (out []pair) {
	if n.Kind != yaml.MappingNode {
		if !isNull(n) {
			f.errorf(n.Line, "%s", want)
		}
		return nil
	}
	var merged []pair
	lines := map[string]int{}
	for i := 0; i < len(n.Content); i += 2 {
		key, line, value := resolved(n.Content[i]), n.Content[i].Line, resolved(n.Content[i+1])
		switch first, twice := lines[key.Value]; {
		case key.Kind != yaml.ScalarNode:
			f.errorf(line, "a key cannot be a list or a mapping")
		case key.ShortTag() == "!!merge":
			for _, source := range items(value) {
				merged = append(merged, f.pairs(source, "<<: want a mapping or a list of mappings")...)
			}
		case twice:
			f.errorf(line, "%.80q is already defined at line %d", key.Value, first)
		default:
			lines[key.Value], out = line, append(out, pair{key.Value, line, value})
		}
	}
	for _, p := range merged {
		if _, overridden := lines[p.key]; !overridden {
			lines[p.key], out = p.line, append(out, p)
		}
	}
	return out
}

// items returns the elements of a list, or else the node alone.
func items(n *yaml.Node) (out []*yaml.Node) {
	if n.Kind != yaml.SequenceNode {
		return []*yaml.Node{n}
	}
	for _, item := range n.Content {
		out = append(out, resolved(item))
	}
	return out
}

// toJSON converts a node. Keys keep their order, and numbers their digits.
func (f *File) toJSON(n *yaml.Node) string {
	var parts []string
	switch tag := n.ShortTag(); {
	case n.Kind == yaml.MappingNode:
		for _, p := range f.pairs(n, "") {
			parts = append(parts, quote(p.key)+":"+f.toJSON(p.value))
		}
		return "{" + strings.Join(parts, ",") + "}"
	case n.Kind == yaml.SequenceNode:
		for _, item := range items(n) {
			parts = append(parts, f.toJSON(item))
		}
		return "[" + strings.Join(parts, ",") + "]"
	case tag == "!!null":
		return "null"
	case (tag == "!!bool" || tag == "!!int" || tag == "!!float") && json.Valid([]byte(strings.ToLower(n.Value))):
		return strings.ToLower(n.Value)
	}
	return quote(n.Value)
}

func quote(s string) string {
	b, _ := json.Marshal(s) // cannot fail
	return string(b)
}
