package pack

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/git-pkgs/gitignore"
)

// ignoreFile has patterns of files that are not packed, with the syntax of .gitignore. Any directory can have one.
const ignoreFile = ".rubatoignore"

// maxIgnoreBytes limits an ignoreFile. A larger one is an error.
const maxIgnoreBytes = 1 << 20

// skipped are files and directories that no function needs.
var skipped = []string{
	ignoreFile, ".git", ".hg", ".svn", ".idea", ".vscode", ".DS_Store", "__pycache__", ".pytest_cache", ".mypy_cache",
}

// tree is a directory, and its path in a zip.
type tree struct{ dir, under string }

// member is a file of a tree, and its name in the zip.
type member struct {
	file, name string
	fs.FileInfo
	// link is the target of a link that exists only in the zip. There is no file and no FileInfo then.
	link string
}

// listing selects the files to pack. It reads almost none, so that a directory above the limits fails at once.
type listing struct {
	host    host
	omit    []fs.FileInfo
	skip    Filter
	ignored *gitignore.Matcher // of names in the zip

	members  []member
	listed   map[string]bool // their names
	usage    Usage
	excluded []string // Rubato's own files and directories, which are left out
	crlf     []string // the names of scripts that cannot start, see hasCRLFShebang
}

func newListing(omit []fs.FileInfo) *listing {
	return &listing{host: host(runtime.GOOS), omit: omit, ignored: gitignore.New(""), listed: map[string]bool{}}
}

// addTree lists a tree. Files that an earlier tree has are skipped.
func (l *listing) addTree(t tree) error {
	entries, err := os.ReadDir(t.dir)
	if err != nil {
		return err
	}
	if holdsKeys(t.dir, entries) || holdsState(t.dir, entries) {
		return fmt.Errorf("%s holds keys or data of a Rubato cluster: move the code to another directory", t.dir)
	}
	if holdsServers(t.dir, entries) { // after "rubato up --data .", the code is beside the data
		entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
			excluded := slices.Contains([]string{"etcd", "lock", "nats"}, e.Name())
			return excluded && l.exclude(filepath.Join(t.dir, e.Name()))
		})
	} else if holdsCluster(t.dir, entries) { // and after "rubato init --out ."
		entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
			return e.Name() == "client.env" && l.exclude(filepath.Join(t.dir, e.Name()))
		})
	}
	return l.addEntries(t, entries)
}

// addLinks adds links, by name, at the places that they would have as files.
func (l *listing) addLinks(links map[string]string) {
	for name, to := range links {
		if !slices.Contains(skipped, path.Base(name)) {
			l.members = append(l.members, member{name: name, link: to})
		}
	}
	slices.SortFunc(l.members, func(a, b member) int {
		return slices.Compare(strings.Split(a.name, "/"), strings.Split(b.name, "/"))
	})
}

func (l *listing) exclude(file string) bool {
	l.excluded = append(l.excluded, file)
	return true
}

func (l *listing) addEntries(t tree, entries []fs.DirEntry) error {
	if has(entries, ignoreFile) {
		if err := l.readPatterns(t); err != nil {
			return err
		}
	}
	for _, e := range entries {
		file, name := filepath.Join(t.dir, e.Name()), path.Join(t.under, e.Name())
		if l.listed[name] || slices.Contains(skipped, e.Name()) || l.ignored.MatchPath(name, e.IsDir()) ||
			l.skip != nil && l.skip(file, e.IsDir()) {
			continue
		}
		add := l.addFile
		if e.IsDir() {
			add = l.addDir
		}
		if err := add(file, name); err != nil {
			return err
		}
	}
	return nil
}

func (l *listing) omits(info fs.FileInfo) bool {
	return slices.ContainsFunc(l.omit, func(o fs.FileInfo) bool { return os.SameFile(o, info) })
}

func (l *listing) addDir(dir, name string) error {
	if info, err := os.Lstat(dir); err != nil || l.omits(info) {
		return err
	}
	entries, err := os.ReadDir(dir)
	switch {
	case err != nil:
		return err
	case has(entries, "pyvenv.cfg"): // a Python virtual environment has links to this machine's interpreter
		return nil
	case isClusterDir(dir, entries):
		l.exclude(dir)
		return nil
	}
	return l.addEntries(tree{dir, name}, entries)
}

func (l *listing) addFile(file, name string) error {
	info, err := os.Lstat(file)
	if err != nil || l.omits(info) {
		return err
	}
	if l.host.fileType(file, info.Mode()) == fs.ModeSymlink {
		if entries, err := os.ReadDir(file); err == nil && isClusterDir(file, entries) {
			l.exclude(file)
			return nil
		}
	}
	if err := l.usage.add(uint64(info.Size())); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	l.listed[name], l.members = true, append(l.members, member{file: file, name: name, FileInfo: info})
	return nil
}

// readPatterns reads the ignoreFile of a directory. A pattern that cannot be read is an error, since it may be meant to
// keep a secret out of the package.
func (l *listing) readPatterns(t tree) error {
	file := filepath.Join(t.dir, ignoreFile)
	text, err := ReadFile(file, maxIgnoreBytes)
	if err != nil {
		return err
	}
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return fmt.Errorf("%s is not valid UTF-8 text: save it as UTF-8", file)
	}
	text = []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)))
	l.ignored.AddPatternsWithSource(text, t.under, file)
	var errs []error
	for _, e := range l.ignored.Errors() {
		errs = append(errs, e)
	}
	return errors.Join(errs...)
}

// has reports whether a directory has an entry with one of these names.
func has(entries []fs.DirEntry, names ...string) bool {
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return slices.Contains(names, e.Name()) })
}
