package input

import (
	"io"
	"io/fs"
	"os"
)

// Identify returns a file, and the link to it if name is one.
func Identify(stdin io.Reader, name string) (found []fs.FileInfo) {
	add := func(info fs.FileInfo, err error) {
		if err == nil {
			found = append(found, info)
		}
	}
	if name != Stdio {
		add(os.Stat(name))
		add(os.Lstat(name))
	} else if in, ok := stdin.(*os.File); ok {
		add(in.Stat())
	}
	return found
}
