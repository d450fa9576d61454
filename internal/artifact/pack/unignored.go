package pack

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/git-pkgs/gitignore"
)

// The warnings and objections here name packed files that the user probably believes to be ignored.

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

// omitsOriginal reports whether a member may be a copy of a file that is left out.
func (l *listing) omitsOriginal(m member) bool {
	return slices.ContainsFunc(originals(path.Base(m.name)), func(base string) bool {
		info, err := os.Lstat(filepath.Join(filepath.Dir(m.file), base))
		return err == nil && l.omits(info) || l.ignored.MatchPath(path.Join(path.Dir(m.name), base), false)
	})
}

// warnCopies names the copies of files that are left out.
func (a *Artifact) warnCopies(l *listing) {
	var found []string
	for _, m := range l.members {
		if l.omitsOriginal(m) {
			found = append(found, m.name)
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

// objectToPrivateFiles names the confidential files that their owner keeps from others: Git or an outer ignoreFile
// ignores them, or they are copies of files that are left out. A web server could publish them. They are not left out
// unasked, since the function may load them.
func (a *Artifact) objectToPrivateFiles(l *listing, dir string) {
	z, err := openZip(a.Content)
	if err != nil { // the caller reports it
		return
	}
	names := namesOf(z)
	var found []string
	for _, m := range l.members {
		isAzures := m.name == "local.settings.json" && names["host.json"] != nil // see omitLocalSettings
		if names[m.name] == nil || isAzures || !isConfidential(names[m.name]) {
			continue
		}
		own := matchAbove(m.file, ignoreFile)
		if !own.Negate && (own.Ignored || matchAbove(m.file, ".gitignore").Ignored || l.omitsOriginal(m)) {
			found = append(found, m.name)
		}
	}
	if len(found) > 0 {
		a.Objections = append(a.Objections, fmt.Sprintf("these files may hold secrets, and Git or you ignore them "+
			"elsewhere: %s. List each in %s, as %s to leave it out, or as !%[3]s to upload it unencrypted",
			Abridged(found), filepath.Join(dir, ignoreFile), path.Base(found[0])))
	}
}

// matchAbove returns the nearest pattern for a file, from the files with this name in its directory and those above,
// up to the root of its repository. In a directory that is ignored as a whole, such as a build's output, the file is
// taken for a copy of one beside the patterns.
func matchAbove(file, patternFile string) (result gitignore.MatchResult) {
	dir, err := filepath.Abs(filepath.Dir(file))
	for under := "."; err == nil; dir, under = filepath.Dir(dir), path.Join(filepath.Base(dir), under) {
		text, _ := ReadFile(filepath.Join(dir, patternFile), maxIgnoreBytes) // most directories have none
		patterns := gitignore.New("")
		patterns.AddPatterns(bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), "")
		name := filepath.Base(file)
		if under != "." && !patterns.MatchPath(under, true) {
			name = path.Join(under, name)
		}
		result = patterns.MatchDetail(name)
		if result.Matched || Exists(filepath.Join(dir, ".git")) || dir == filepath.Dir(dir) {
			break
		}
	}
	return result
}
