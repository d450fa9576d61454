package pack

import (
	"archive/zip"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// pythonString is a string literal without a prefix.
const pythonString = `'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"`

var (
	// factoryCallRE matches MODULE:NAME(ARGUMENTS), as gunicorn takes it, and MODULE.NAME(ARGUMENTS), as it is stored.
	factoryCallRE = regexp.MustCompile(`^([\w./-]+[:.]\w+)(\(.*\))$`)
	// literalsRE matches arguments that can be literals. The node parses them.
	literalsRE = regexp.MustCompile(`^\((?:` + pythonString +
		`|\b(?:\w+\s*=|(?:True|False|None)\b|\d\w*)|[-+.,:()\[\]{} ])*\)$`)
	pythonStringRE = regexp.MustCompile(pythonString)
	dotOrEscapeRE  = regexp.MustCompile(`\\.|\.`)
	// bareFactoryRE matches a quoted word of a command, or else a call of a factory that lacks its quotes.
	bareFactoryRE = regexp.MustCompile(`'[^']*'|"(?:[^"\\]|\\.)*"|\s[\w.]+:\w+\([^()]*\)`)

	// factoryRE matches the definition of a factory that "flask run" finds, or its import from the same package.
	factoryRE = regexp.MustCompile(`(?m)^def\s+(create_app|make_app)\s*\(|` +
		`^from\s+\.[\w.]*\s+import\s+(?:.*,\s*)?(create_app|make_app)\s*(?:,.*|#.*)?$`)
	// requiredParameterRE matches the beginning of a list of parameters whose first has no default.
	requiredParameterRE = regexp.MustCompile(`\A\s*(\w+)\s*(?::(?:[^=,()\[\]]|\[[^=()]*\])*)?[,)]`)
	// frameworkAppRE is stricter than pythonAppRE, since a package may be an installed dependency.
	frameworkAppRE = regexp.MustCompile(`(?m)^(app|application)\s*(?::[^=\n]*)?=\s*(?:\w+\.)?(?:Flask|FastAPI|Quart)\(`)
	// packageFileRE matches the files of a top-level package that can have its application.
	packageFileRE = regexp.MustCompile(`^(?:src/)?(\w+)/(?:__init__|app|main)\.py$`)
)

// IsFactory reports whether a handler is the call of an application factory, which only a web server can have.
func IsFactory(handler string) bool { return factoryCallRE.MatchString(handler) }

// cutFactory splits a handler before the parentheses of a factory. call is empty for other handlers.
func cutFactory(handler string) (name, call string) {
	if found := factoryCallRE.FindStringSubmatch(handler); found != nil {
		return found[1], found[2]
	}
	return handler, ""
}

// storedCall checks the arguments of a factory, and escapes the dots in their strings. Stored handlers have this
// form, so another one would make the next apply deploy them again.
func storedCall(call string) (string, error) {
	if call != "" && !literalsRE.MatchString(call) {
		return "", fmt.Errorf(`%w: --handler: the arguments of a factory must be literals, as in `+
			`'app:create_app("production", debug=False)'`, ErrUnclear)
	}
	return pythonStringRE.ReplaceAllStringFunc(call, func(literal string) string {
		return dotOrEscapeRE.ReplaceAllStringFunc(literal, func(s string) string {
			return strings.NewReplacer(`\.`, `\\\x2e`, ".", `\x2e`).Replace(s)
		})
	}), nil
}

// quoteFactories adds the quotes that a shell needs around MODULE:NAME().
func quoteFactories(command string) string {
	if !slices.Contains(pythonServers, firstWord(command)) {
		return command
	}
	return bareFactoryRE.ReplaceAllStringFunc(command, func(word string) string {
		if word[0] == '\'' || word[0] == '"' {
			return word
		}
		return word[:1] + quoted(word[1:])
	})
}

// findFactory returns the name of the factory in a module, and the first parameter that it requires. Both can be empty.
func findFactory(text []byte) (name, required string) {
	at := factoryRE.FindSubmatchIndex(text)
	switch {
	case at == nil:
		return "", ""
	case at[2] < 0:
		return string(text[at[4]:at[5]]), ""
	}
	if found := requiredParameterRE.FindSubmatch(text[at[1]:]); found != nil {
		required = string(found[1])
	}
	return string(text[at[2]:at[3]]), required
}

// pythonModule returns the file of a module like shop/web, at the root or in src, or nil.
func pythonModule(names map[string]*zip.File, module string) *zip.File {
	for _, base := range []string{module, "src/" + module} {
		for _, file := range []string{base + "/__init__.py", base + ".py"} {
			if names[file] != nil {
				return names[file]
			}
		}
	}
	return nil
}

// packagedApplication finds a factory in the usual files, or else the only package with a factory or an application.
func (a *Artifact) packagedApplication(names map[string]*zip.File) error {
	for _, file := range pythonPrograms {
		if err := a.useModule(file, names[file]); err != nil || a.Handler != "" {
			return err
		}
	}
	chosen := ""
	for _, file := range slices.Sorted(maps.Keys(names)) { // __init__.py is the first of its package
		found := packageFileRE.FindStringSubmatch(file)
		if found == nil || slices.Contains([]string{chosen, "test", "tests"}, found[1]) {
			continue
		}
		before := a.Handler
		if err := a.useModule(file, names[file]); err != nil {
			return err
		}
		if a.Handler == before {
			continue
		}
		if chosen = found[1]; before != "" {
			return fmt.Errorf("%w: both %s and %s are applications: select one with --web --handler %s", ErrUnclear,
				before, a.Handler, shellWord(before))
		}
	}
	return nil
}

// useModule sets the handler, if a file has an application or a factory.
func (a *Artifact) useModule(file string, f *zip.File) error {
	text, err := source(f)
	if err != nil {
		return err
	}
	module := strings.TrimSuffix(strings.TrimSuffix(strings.TrimPrefix(file, "src/"), ".py"), "/__init__")
	module = strings.ReplaceAll(module, "/", ".")
	name, required := findFactory(text)
	switch app := frameworkAppRE.FindSubmatch(text); {
	case app != nil:
		a.Handler = module + "." + string(app[1])
	case name == "":
		return nil
	case required != "":
		return fmt.Errorf(`%w: the factory %s in %s needs arguments: pass them as in --handler '%s:%[2]s(%[5]s="...")'`,
			ErrUnclear, name, file, module, required)
	default:
		a.Handler = module + "." + name + "()"
	}
	a.Interpreter, a.Guessed = Python, Python+" serves "+a.Handler
	return nil
}
