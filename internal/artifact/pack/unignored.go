package pack

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/git-pkgs/gitignore"
)

// The warnings here name packed files that the user probably believes to be ignored.

// copyNameREs match the names of backup, autosave and swap files. The group is the original's name.
var copyNameREs = []*regexp.Regexp{
	regexp.MustCompile(`^(.+?)(?:\.~\d+~|~|\.(?:bak|backup|old|orig|save(?:\.\d+)?|sw[m-p]|un~)| copy)$`),
	regexp.MustCompile(`^\.(.+)\.(?:sw[m-p]|un~|kate-swp)$`),
	regexp.MustCompile(`^#(.+)#$`),
}

// originals returns the base names of the files that a file may be an editor's copy of.
func originals(base string) (names []string) {
	for _, re := range copyNameREs {
		if found := re.FindStringSubmatch(base); found != nil {
			names = append(names, found[1])
		}
	}
	return names
}

// warnCopies names the copies of files that are left out.
func (a *Artifact) warnCopies(l *listing) {
	var found []string
	for _, m := range l.members {
		for _, base := range originals(path.Base(m.name)) {
			info, err := os.Lstat(filepath.Join(filepath.Dir(m.file), base))
			if err == nil && l.omits(info) || l.ignored.MatchPath(path.Join(path.Dir(m.name), base), false) {
				found = append(found, m.name)
				break
			}
		}
	}
	if len(found) > 0 {
		a.warn("uploading copies of files that are left out: %s. Delete them, or list them in %s", Abridged(found),
			ignoreFile)
	}
}

// warnOuterPatterns names the files that an ignoreFile above dir lists, such as one beside an application's file.
func (a *Artifact) warnOuterPatterns(l *listing, dir string) {
	outer, err := filepath.Abs(dir)
	for under := ""; err == nil && outer != filepath.Dir(outer); {
		outer, under = filepath.Dir(outer), path.Join(filepath.Base(outer), under)
		file := filepath.Join(outer, ignoreFile)
		ignored := outerPatterns(file, under)
		if ignored == nil {
			continue
		}
		var found []string
		for _, m := range l.members {
			if ignored.MatchPath(path.Join(under, m.name), false) {
				found = append(found, m.name)
			}
		}
		if len(found) > 0 {
			a.warn("uploading %s: %s does not apply, since it is above the packed directory. List them in %s",
				Abridged(found), file, filepath.Join(dir, ignoreFile))
		}
	}
}

// outerPatterns reads an ignoreFile for the directory under, or returns nil. It drops the patterns that match the whole
// directory, which keep one function out of another's package.
func outerPatterns(file, under string) *gitignore.Matcher {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	text, _ := ReadFile(file, maxIgnoreBytes) // it does not apply, so it must not fail a deployment
	all := gitignore.New("")
	for line := range strings.FieldsFuncSeq(string(text), func(r rune) bool { return r == '\n' || r == '\r' }) {
		one := gitignore.New("")
		if one.AddPatterns([]byte(line), ""); !one.MatchPath(under, true) {
			all.AddPatterns([]byte(line), "")
		}
	}
	return all
}
