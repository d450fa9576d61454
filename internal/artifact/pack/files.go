package pack

import (
	"io/fs"
	"os"
)

// IgnoreFile is the name of the files that list what is not packed.
const IgnoreFile = ignoreFile

// Filter reports whether to leave out a file or a whole directory.
type Filter func(file string, isDir bool) bool

// Selection is the arguments of Files. Name tells selections of one path apart.
type Selection struct {
	Path, Name string
	Filter     Filter
}

// Files returns the files that are packed for a file or directory, by path. It does not read their contents. skip can
// be nil.
func Files(path string, skip Filter) (map[string]fs.FileInfo, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return map[string]fs.FileInfo{path: info}, nil
	}
	l := newListing(nil)
	l.skip = skip
	if err := l.addTree(tree{dir: path}); err != nil {
		return nil, err
	}
	files := make(map[string]fs.FileInfo, len(l.members))
	for _, m := range l.members {
		files[m.file] = m.FileInfo
	}
	return files, nil
}
