package pack

import (
	"bytes"
	"debug/elf"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// host is the operating system whose files are packed, as in runtime.GOOS. Its methods hide the differences, so that
// the same files give the same package on every system.
type host string

const windows host = "windows"

// fileType returns 0 for a regular file, fs.ModeSymlink for a link, and another type for what cannot be packed.
func (h host) fileType(file string, mode fs.FileMode) fs.FileMode {
	if h != windows || mode.Type() != fs.ModeIrregular {
		return mode.Type()
	}
	if _, err := os.Readlink(file); err == nil { // a junction, which pnpm makes instead of a symbolic link
		return fs.ModeSymlink
	}
	return 0 // such as a file that OneDrive manages
}

// fileMode returns the mode in the zip of a regular file that begins with head. Windows has no executable bit.
func (h host) fileMode(mode fs.FileMode, head []byte) fs.FileMode {
	executable := mode&0o111 != 0
	if h == windows {
		executable = bytes.HasPrefix(head, []byte(elf.ELFMAG)) || bytes.HasPrefix(head, []byte("#!"))
	}
	if executable {
		return 0o755
	}
	return 0o644
}

// readLink returns the target of a link, with slashes. On Windows it is relative if possible: junctions never are.
func (h host) readLink(file string) (string, error) {
	to, err := os.Readlink(file)
	if err != nil || h != windows {
		return to, err
	}
	if dir, err := filepath.Abs(filepath.Dir(file)); err == nil && filepath.IsAbs(to) {
		if relative, err := filepath.Rel(dir, to); err == nil {
			to = relative
		}
	}
	return strings.ReplaceAll(to, `\`, "/"), nil
}

// isLocal is filepath.IsLocal as on Linux. That of Windows also rejects names such as "aux" and "a:b".
func isLocal(name string) bool {
	return name != "" && !path.IsAbs(name) && !strings.HasPrefix(path.Clean(name)+"/", "../")
}

// hasCRLFShebang reports whether a script's first line ends with CRLF, as Git writes it on Windows. Linux takes the CR
// for a part of the interpreter's name.
func hasCRLFShebang(head []byte) bool {
	line, _, _ := bytes.Cut(head, []byte("\n"))
	return bytes.HasPrefix(line, []byte("#!")) && bytes.HasSuffix(line, []byte("\r"))
}
