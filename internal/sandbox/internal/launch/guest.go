package launch

import (
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/rubato-faas/rubato/internal/sandbox/internal/prepare"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// loaderName is the name of the dynamic loader in GuestInit.Dir.
const loaderName = "ld.so"

// GuestInit is a copy of this binary that serves as PID 1 in gVisor. The original cannot be mounted: an upgrade may
// have replaced it.
type GuestInit struct {
	Dir     string
	dynamic bool // Dir also has the loader and the libraries
}

// InstallGuestInit copies this binary into the new directory dir.
func InstallGuestInit(dir string) (*GuestInit, error) {
	const own = "/proc/self/exe"
	if err := errors.Join(os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755)); err != nil { // whatever the umask
		return nil, err
	}
	files, err := sharedObjects(own)
	if err != nil {
		return nil, fmt.Errorf("find the node's libraries: %w", err)
	}
	g := &GuestInit{Dir: dir, dynamic: len(files) > 0}
	files[filepath.Base(prepare.GuestInit)] = own
	for name, file := range files {
		if err := stage.CopyExecutable(file, filepath.Join(dir, name)); err != nil {
			return nil, err
		}
	}
	return g, nil
}

// Command returns the arguments that start the init. An image does not have the node's libraries.
func (g *GuestInit) Command(inImage bool) []string {
	if g.dynamic && inImage {
		return []string{prepare.GuestDir + "/" + loaderName, "--library-path", prepare.GuestDir, prepare.GuestInit}
	}
	return []string{prepare.GuestInit}
}

// sharedObjects returns the loader and the libraries of this process, whose binary is own, by the names under which
// they are needed. A static binary has none.
func sharedObjects(own string) (map[string]string, error) {
	binary, err := elf.Open(own)
	if err != nil {
		return nil, err
	}
	defer func() { _ = binary.Close() }()
	files := map[string]string{}
	for _, p := range binary.Progs {
		if p.Type == elf.PT_INTERP {
			name, err := io.ReadAll(p.Open())
			if err != nil {
				return nil, err
			}
			files[loaderName] = strings.TrimRight(string(name), "\x00")
		}
	}
	if len(files) == 0 {
		return files, nil
	}
	maps, err := os.ReadFile("/proc/self/maps")
	for line := range strings.Lines(string(maps)) {
		if _, file, ok := strings.Cut(strings.TrimSpace(line), " /"); ok && strings.Contains(line, " r-xp ") {
			if name := soname("/" + file); name != "" {
				files[name] = "/" + file
			}
		}
	}
	return files, err
}

// soname returns the name of a shared library, or "" for another file.
func soname(file string) string {
	f, err := elf.Open(file)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	if names, _ := f.DynString(elf.DT_SONAME); len(names) > 0 {
		return filepath.Base(names[0])
	}
	return ""
}
