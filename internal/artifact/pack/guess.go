package pack

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// handlerFileNames are the usual base names of files with handlers, the most likely first.
var handlerFileNames = []string{"lambda_function", "app", "index", "main", "handler", "function"}

// handlers find a handler in source code. The name is in one of the groups. Mangum wraps a web application as a
// handler.
var handlers = map[string]*regexp.Regexp{
	Python: regexp.MustCompile(`(?m)^def\s+(lambda_handler|handler)\s*\(|^(lambda_handler)\s*=|^(handler)\s*=\s*Mangum\b`),
	Node: regexp.MustCompile(`(?m)\bexports(?:\.|\[["'])(handler|lambdaHandler)(?:["']\])?\s*=|` +
		`\bexport\s+(?:async\s+)?(?:function|const|let|var)\s+(handler|lambdaHandler)\b|` +
		`\b(?:export|module\.exports\s*=)\s*\{[^}]*\b(handler|lambdaHandler)\b`),
}

// indirectHandlers find a handler that another file defines, or that a bundler exports, like webpack, ncc and esbuild.
// They can be mistaken, so they count only if no file defines one directly.
var indirectHandlers = map[string]*regexp.Regexp{
	Python: regexp.MustCompile(`(?m)^from\s+\S+\s+import\s+(?:.*\b)?(lambda_handler|handler)\s*(?:,.*|#.*)?$`),
	Node: regexp.MustCompile(`["']?\b(handler|lambdaHandler)["']?\s*:\s*(?:\(\)\s*=>|function\s*\(\s*\))|` +
		`[\w$]\(\s*[\w$]+\s*,\s*["'](handler|lambdaHandler)["']\s*,`),
}

var exports = regexp.MustCompile(`\bexports\b`)

// maxSourceBytes limits what is read of a file to find a handler. Bundles are large, and name their exports at the end.
const maxSourceBytes = 32 << 20

// candidate is a handler that was found.
type candidate struct {
	file, interpreter, handler string
	rank                       int // the lowest is the most likely
}

// guess detects the settings that the user has not given, and checks the given ones.
func (a *Artifact) guess(z *zip.Reader) error {
	names := map[string]*zip.File{}
	for _, f := range z.File {
		if !f.Mode().IsDir() {
			names[NameOf(f)] = f
		}
	}
	if a.Interpreter == "" && names[Bootstrap] != nil { // which may read the handler's name itself
		a.Guessed = "it runs " + Bootstrap
		return nil
	}
	if a.Handler != "" {
		return a.check(names)
	}
	all, err := a.candidates(names)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return a.noHandlerError(names)
	}
	best := all[0]
	if len(all) > 1 && all[1].rank == best.rank {
		return fmt.Errorf("%w: %s and %s both have a handler: select one with --handler, such as --handler %s",
			ErrUnclear, best.file, all[1].file, best.handler)
	}
	a.Interpreter, a.Handler = best.interpreter, best.handler
	a.Guessed = fmt.Sprintf("%s runs %s", a.Interpreter, a.Handler)
	return nil
}

// candidates returns the handlers in source files at the root and in the main file of package.json.
func (a *Artifact) candidates(names map[string]*zip.File) ([]candidate, error) {
	text, err := source(names["package.json"])
	if err != nil {
		return nil, err
	}
	start := ""
	var doc struct{ Main string }
	if json.Unmarshal(text, &doc) == nil && doc.Main != "" { // otherwise it has no main file that could help
		start = path.Clean(doc.Main)
		if names[start+"/index.js"] != nil {
			start += "/index.js"
		} else if path.Ext(start) == "" {
			start += ".js"
		}
	}
	server, _ := findBuiltServer(names) // the loop reports files that matter and cannot be read
	var out []candidate
	for name, f := range names {
		lang := languageOf(name)
		if lang == "" || a.Interpreter != "" && lang != a.Interpreter || strings.Contains(name, "/") && name != start {
			continue
		}
		text, err := source(f)
		if err != nil {
			return nil, err
		}
		found, plain := handlers[lang].FindSubmatch(text), true
		if found == nil {
			found, plain = indirectHandlers[lang].FindSubmatch(text), false
		}
		if found == nil || !plain && lang == Node && !exports.Match(text) { // a web server exports no handlers
			continue
		}
		base := withoutExtension(name)
		if lang == Node && (base == server.listener || name == server.entry && !plain) {
			continue
		}
		c := candidate{file: name, interpreter: lang, rank: slices.Index(handlerFileNames, base)}
		if c.rank < 0 {
			c.rank = len(handlerFileNames)
		}
		if name == start {
			c.rank = -1
		}
		if !plain {
			c.rank += len(handlerFileNames) + 2 // after all others
		}
		for _, function := range found[1:] {
			if len(function) > 0 {
				c.handler = base + "." + string(function)
			}
		}
		out = append(out, c)
	}
	slices.SortFunc(out, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.file, b.file))
	})
	return out, nil
}

// source returns the text of a file as interpreters read it, with LF at the end of lines. A file that is missing (nil)
// has no text.
func source(f *zip.File) ([]byte, error) {
	if f == nil {
		return nil, nil
	}
	text, err := contentOf(f)
	if err != nil {
		return nil, err
	}
	if bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")) {
		return nil, fmt.Errorf("%s is encoded in UTF-16, which the interpreter cannot read: save it as UTF-8", f.Name)
	}
	text = bytes.ReplaceAll(bytes.TrimPrefix(text, []byte("\ufeff")), []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), nil
}

// decodeJSON is json.Unmarshal with the line in a syntax error, as YAML has it.
func decodeJSON(text []byte, v any) error {
	err := json.Unmarshal(text, v)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("line %d: %w", 1+bytes.Count(text[:max(0, syntax.Offset-1)], []byte("\n")), err)
	}
	return err
}

// checkJSON returns the syntax error in a file, if it is there and has one.
func checkJSON(f *zip.File) error {
	text, err := source(f)
	if f == nil || err != nil {
		return err
	}
	if err := decodeJSON(text, new(json.RawMessage)); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrUnclear, NameOf(f), err)
	}
	return nil
}

// check looks for the file of the handler that the user named. The function in it is checked when it is loaded.
func (a *Artifact) check(names map[string]*zip.File) error {
	files := handlerFiles(a.Handler)
	if files == nil {
		return fmt.Errorf("%w: --handler %s: want FILE.FUNCTION, such as app.handler", ErrUnclear, a.Handler)
	}
	for _, file := range files {
		lang := languageOf(file)
		if names[file] != nil && (a.Interpreter == "" || a.Interpreter == lang) {
			if a.Interpreter == "" {
				a.Guessed = fmt.Sprintf("%s runs %s", lang, a.Handler)
			}
			a.Interpreter = lang
			return nil
		}
	}
	return fmt.Errorf("%w: --handler %s: there is no %s file %s", ErrUnclear, a.Handler,
		cmp.Or(a.Interpreter, "Python or JavaScript"), strings.TrimSuffix(files[0], ".py"))
}

// handlerFiles returns the files that can have a handler, or nil if it is not FILE.FUNCTION.
func handlerFiles(handler string) []string {
	dir, last := path.Split(handler)
	at := strings.Index(last, ".")
	if at <= 0 {
		return nil
	}
	script := dir + last[:at]
	module := strings.ReplaceAll(handler[:strings.LastIndex(handler, ".")], ".", "/") // Python also takes a.b.handler
	return []string{
		module + ".py", module + "/__init__.py", script + ".js", script + ".mjs", script + ".cjs",
		script + "/index.js", script + "/index.mjs", script + "/index.cjs",
		"src/" + module + ".py", "src/" + module + "/__init__.py", // an installation puts src on the path
	}
}

// noHandlerError explains why no handler was found.
func (a *Artifact) noHandlerError(names map[string]*zip.File) error {
	for name := range names {
		if dir, file := path.Split(name); file == Bootstrap && a.Interpreter == "" {
			return fmt.Errorf("%w: %s is not at the root: deploy the directory "+
				"%s", ErrUnclear, Bootstrap, path.Clean(dir))
		}
	}
	named, syntaxErr := a.named(names)
	if named != "" {
		return fmt.Errorf("%w: %s", ErrUnclear, named)
	}
	return errors.Join(syntaxErr, fmt.Errorf("%w: its root needs an executable named %s, a Python file with "+
		"lambda_handler, or a JavaScript file that exports handler. For other handlers, use --runtime and --handler "+
		`(--runtime python3 --handler app.run); for a web server, use --command (--command "node server.js")`,
		ErrUnclear, Bootstrap))
}
