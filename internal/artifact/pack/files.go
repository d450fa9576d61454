package pack

import (
	"io/fs"
	"os"
)

// Files returns the files that are packed for a file or directory, by path. It does not read their contents.
func Files(path string) (map[string]fs.FileInfo, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return map[string]fs.FileInfo{path: info}, nil
	}
	l := newListing(nil)
	if err := l.addTree(tree{dir: path}); err != nil {
		return nil, err
	}
	files := make(map[string]fs.FileInfo, len(l.members))
	for _, m := range l.members {
		files[m.file] = m.FileInfo
	}
	return files, nil
}
