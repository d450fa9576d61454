package pack

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// The functions here detect whether a handler or a command was meant for other code. They are heuristics, because code
// can create what it lacks when it runs.

// LacksHandler reports whether the file of a handler in a zip never mentions the handler's function.
func LacksHandler(content []byte, handler string) bool {
	z, err := openZip(content)
	handler, _ = cutFactory(handler)
	name := path.Ext(handler)
	if err != nil || name == "" || languageOf(handler) != "" { // a module with a fetch handler names no function
		return false
	}
	files := handlerFiles(handler)
	for _, f := range z.File {
		if slices.Contains(files, NameOf(f)) {
			text, err := source(f)
			word := regexp.MustCompile(`\b` + regexp.QuoteMeta(strings.ToValidUTF8(name[1:], "")) + `\b`)
			return err == nil && !word.Match(text)
		}
	}
	return false
}

// ArchIn returns the architecture of the native code in a zip, or "".
func ArchIn(content []byte) string {
	z, err := openZip(content)
	if err != nil {
		return ""
	}
	arch, _ := archOf(z) // "" after an error
	return arch
}

// Names is the set of the base names of all files and directories in a package or an image.
type Names map[string]bool

// Add adds a file and its directories.
func (n Names) Add(file string) {
	for name := range strings.SplitSeq(file, "/") {
		n[name] = true
	}
}

// NamesIn lists a zip. Other content has no names.
func NamesIn(content []byte) Names {
	names := Names{}
	if z, err := openZip(content); err == nil {
		for _, f := range z.File {
			names.Add(NameOf(f))
		}
	}
	return names
}

var (
	// fileArgument matches a word of a command that names a script or a program of the package.
	fileArgument = regexp.MustCompile(`^(?:\./[\w./-]+|\w[\w./-]*\.(?:[cm]?js|ts|py|sh|jar|rb|php|dll))$`)
	// moduleArgument matches MODULE:NAME, as gunicorn and uvicorn take it.
	moduleArgument = regexp.MustCompile(`^(?:\w+\.)*(\w+):[A-Za-z_]\w*(?:\(.*)?$`)
)

// Lack reports whether a shell command names a script or a module that is missing. If it names none, Lack reports
// whether it starts an interpreter for which there is no source file.
func (n Names) Lack(command string) bool {
	interpreter := interpreterOf(command)
	var found []bool
	for word := range strings.FieldsSeq(command) {
		word = strings.Trim(word, `"';`)
		if fileArgument.MatchString(word) {
			found = append(found, n[path.Base(word)])
		} else if module := moduleArgument.FindStringSubmatch(word); module != nil && interpreter == Python {
			found = append(found, n[module[1]+".py"] || n[module[1]])
		}
	}
	if len(found) > 0 {
		return slices.Contains(found, false)
	}
	for name := range n {
		if languageOf(name) == interpreter {
			return false
		}
	}
	return interpreter != ""
}

// LackProgram reports whether the shell or the program of a command is missing. That matters for an image; a package
// also has those of the node.
func (n Names) LackProgram(command string) bool {
	program := path.Base(firstWord(command))
	return !n["sh"] || !n[program] && !slices.Contains([]string{"cd", "export", "set", ".", "if", "ulimit"}, program)
}
