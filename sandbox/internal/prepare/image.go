package prepare

import (
	"errors"
	"os"
	"path"
	"strconv"
	"strings"
	"syscall"
)

// buildImage makes the sandbox's files below s.Root, from those of an image. The image decides what is there: its links
// must not lead to the machine's files. So all paths go through os.Root, and what is mounted gets its place as an open
// file.
func (s *Spec) buildImage() error {
	if err := s.mountImage(); err != nil {
		return err
	}
	root, err := os.OpenRoot(s.Root)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	if dir := inside(s.Dir); dir != "." {
		if err := root.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	for _, m := range s.Mounts {
		if err := m.into(root); err != nil {
			return err
		}
	}
	const plain = syscall.MS_NOSUID | syscall.MS_NODEV
	for _, m := range []struct {
		kind, dir, options string
		flags              uintptr
	}{{"tmpfs", "dev/shm", "mode=1777", plain}, {"proc", "proc", "", plain | syscall.MS_NOEXEC}} {
		err := at(root, m.dir, true, func(place string) error {
			return syscall.Mount(m.kind, place, m.kind, m.flags, m.options)
		})
		if err != nil {
			return failed("mount", "/"+m.dir, err)
		}
	}
	return nil
}

// mountImage shows the layers at s.Root, with changes in memory.
func (s *Spec) mountImage() error {
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return failed("mount", "/", err)
	}
	if err := syscall.Mount("tmpfs", s.Root, "tmpfs", 0, "mode=755"); err != nil {
		return failed("mount", s.Root, err)
	}
	upper, work := s.Root+"/upper", s.Root+"/work"
	err := errors.Join(os.Mkdir(upper, 0o755), os.Mkdir(work, 0o755), os.Chdir(s.ImageDir))
	if err == nil && s.User != 0 {
		err = os.Chown(upper, s.User, s.User)
	}
	if err != nil {
		return err
	}
	options := "userxattr,lowerdir=" + strings.Join(s.Image, ":") + ",upperdir=" + upper + ",workdir=" + work
	return failed("mount", "overlay", syscall.Mount("overlay", s.Root, "overlay", syscall.MS_NOSUID, options))
}

func inside(name string) string { return path.Clean(strings.TrimLeft(name, "/")) }

// into mounts m, or makes its link.
func (m *Mount) into(root *os.Root) error {
	to := inside(m.To)
	if m.Link {
		if err := root.MkdirAll(path.Dir(to), 0o755); err != nil {
			return err
		}
		if err := root.Remove(to); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return root.Symlink(m.From, to)
	}
	st, err := os.Stat(m.From)
	if err != nil {
		return err
	}
	err = at(root, to, st.IsDir(), func(place string) error {
		return syscall.Mount(m.From, place, "", syscall.MS_BIND|syscall.MS_REC, "")
	})
	if err == nil && !m.Write { // now the place is what was mounted
		err = at(root, to, st.IsDir(), readOnly)
	}
	return failed("mount", m.From, err)
}

// at calls f with the path of a folder or a file, which it makes if there is none. The path is valid during the call.
func at(root *os.Root, name string, dir bool, f func(place string) error) error {
	st, err := root.Lstat(name)
	if err == nil && st.IsDir() != dir || err == nil && st.Mode()&os.ModeSymlink != 0 {
		if err := root.Remove(name); err != nil {
			return err
		}
		err = os.ErrNotExist
	}
	if errors.Is(err, os.ErrNotExist) {
		if err := root.MkdirAll(path.Dir(name), 0o755); err != nil {
			return err
		}
		if dir {
			err = root.Mkdir(name, 0o755)
		} else {
			err = root.WriteFile(name, nil, 0o644)
		}
	}
	if err != nil {
		return err
	}
	file, err := root.OpenFile(name, openPath, 0)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	return f("/proc/self/fd/" + strconv.Itoa(int(file.Fd())))
}

// program finds the program of an image in PATH.
func (s *Spec) program() string {
	if len(s.Image) == 0 || strings.Contains(s.Path, "/") {
		return s.Path
	}
	for dir := range strings.SplitSeq(os.Getenv("PATH"), ":") {
		file := path.Join(dir, s.Path)
		if st, err := os.Stat(file); err == nil && !st.IsDir() && st.Mode()&0o111 != 0 {
			return file
		}
	}
	return s.Path
}
