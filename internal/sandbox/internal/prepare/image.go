package prepare

import (
	"errors"
	"os"
	"path"
	"slices"
	"strconv"
	"syscall"

	"github.com/rubato-faas/rubato/internal/sandbox/internal/rootfs"
)

// buildImage builds the sandbox's root file system at s.Root from an image. The image decides what is there: its links
// must not lead to the machine's files. So all paths go through os.Root, and mount targets are passed as open files.
func (s *Spec) buildImage(private []fileSystem, points map[string]string) error {
	if err := s.mountImage(); err != nil {
		return err
	}
	root, err := os.OpenRoot(s.Root)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	// Everything is created before anything is mounted: the image's links could lead into a mount, and so to the node's
	// files.
	if s.getenv("HOME") == "" { // an empty one, too, as in runc
		home := homeOf(readPasswd(root), s.ImageUser)
		_, _ = rootfs.MkdirAll(root, home, s.User) // system users have homes like /nonexistent
		defer s.setHome(root, home)                // after the mounts, which may replace it
	}
	for _, dir := range s.Volumes {
		_, _ = rootfs.MkdirAll(root, dir, s.User) // some images name a file as their volume
	}
	if _, err := rootfs.MkdirAll(root, s.Dir, s.User); err != nil {
		return err
	}
	for _, m := range private {
		if points[m.dir], err = mountPoint(root, m.dir, true, s.User); err != nil {
			return err
		}
	}
	for _, m := range s.Mounts {
		if points[m.To], err = m.create(root, s.User); err != nil {
			return err
		}
	}
	for _, m := range s.Mounts {
		if err := m.mount(root, points[m.To], s.User); err != nil {
			return failed("mount", m.From, err)
		}
	}
	for _, m := range private {
		err := withPath(root, points[m.dir], func(target string) error {
			return syscall.Mount(m.kind, target, m.kind, m.flags, m.options)
		})
		if err != nil {
			return failed("mount", m.dir, err)
		}
	}
	return nil
}

// setHome sets HOME to home, or to /tmp if that is not a writable directory, like /dev/null.
func (s *Spec) setHome(root *os.Root, home string) {
	var st os.FileInfo
	dir, err := rootfs.Resolve(root, home)
	if err == nil {
		st, err = root.Stat(dir)
	}
	if err != nil || !st.IsDir() || st.Mode()&0o200 == 0 {
		home = "/tmp"
	}
	s.Env = append(slices.DeleteFunc(s.Env, func(kv string) bool { return kv == "HOME=" }), "HOME="+home)
}

// mountImage mounts the layers as an overlay at s.Root, with changes in memory. The kernel takes one page of mount
// options, which suffices for api.MaxImageLayers relative names.
func (s *Spec) mountImage() error {
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return failed("mount", "/", err)
	}
	if err := syscall.Mount("tmpfs", s.Root, "tmpfs", 0, "mode=755"); err != nil {
		return failed("mount", s.Root, err)
	}
	if err := os.Chdir(s.ImageDir); err != nil {
		return err
	}
	lower := []byte(s.Image[0]) // package strings would delay the launcher's start
	for _, layer := range s.Image[1:] {
		lower = append(lower, ":"+layer...)
	}
	return failed("mount", "overlay", overlay(s.Root, string(lower), s.Root, s.User))
}

// overlay mounts the directories in lower at target. Changes go below the directory changes, and are never synced.
func overlay(target, lower, changes string, user int) error {
	dir, err := os.Open(changes) // its path may be long, or contain commas
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	upper, work := pathOf(dir)+"/upper", pathOf(dir)+"/work"
	if err = errors.Join(os.Mkdir(upper, 0o755), os.Mkdir(work, 0o755)); err == nil && user != 0 {
		err = os.Chown(upper, user, user)
	}
	if err != nil {
		return err
	}
	options := "userxattr,volatile,lowerdir=" + lower + ",upperdir=" + upper + ",workdir=" + work
	err = syscall.Mount("overlay", target, "overlay", syscall.MS_NOSUID, options)
	// The kernel creates these with mode 0, so that "rm -r" of the data directory would fail after a crash.
	for _, name := range [...]string{"/work", "/work/incompat", "/work/incompat/volatile"} {
		_ = os.Chmod(work+name, 0o700) // the mount works without this
	}
	return err
}

// create makes the mount point of m, or its link, and returns its path in root. user owns new directories.
func (m *Mount) create(root *os.Root, user int) (string, error) {
	if m.Link {
		to, err := mountPoint(root, m.To, false, user)
		if err != nil {
			return "", err
		}
		return to, errors.Join(root.Remove(to), root.Symlink(m.From, to))
	}
	st, err := os.Stat(m.From)
	if err != nil {
		return "", err
	}
	return mountPoint(root, m.To, st.IsDir(), user)
}

// mount mounts m at the path that create has returned.
func (m *Mount) mount(root *os.Root, to string, user int) error {
	if m.Link {
		return nil
	}
	err := withPath(root, to, func(target string) error {
		if m.To == "/tmp" && hasFiles(target) {
			// The image's files stay visible. If the node's file system cannot hold the changes, they stay in memory.
			_ = overlay(target, target, m.From, user)
			return nil
		}
		return syscall.Mount(m.From, target, "", syscall.MS_BIND|syscall.MS_REC, "")
	})
	if err != nil || m.Write {
		return err
	}
	return withPath(root, to, readOnly) // the path now refers to the new mount
}

func hasFiles(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	names, _ := f.Readdirnames(1)
	return len(names) > 0
}

// mountPoint makes sure that name is a directory or a file, and returns its path in root, without links. It follows
// links to the parent directory, but replaces a link at name itself, which could lead to another mount.
func mountPoint(root *os.Root, name string, dir bool, user int) (string, error) {
	parent, err := rootfs.MkdirAll(root, path.Dir(name), user)
	if err != nil {
		return "", err
	}
	name = path.Join(parent, path.Base(name))
	if st, err := root.Lstat(name); err == nil {
		if st.IsDir() == dir && st.Mode()&os.ModeSymlink == 0 {
			return name, nil
		}
		if err := root.Remove(name); err != nil {
			return "", err
		}
	}
	if dir {
		return name, root.Mkdir(name, 0o755)
	}
	return name, root.WriteFile(name, nil, 0o644)
}

// withPath calls f with a path of the file name in root. The path is valid during the call.
func withPath(root *os.Root, name string, f func(target string) error) error {
	file, err := root.OpenFile(name, openPath, 0)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	return f(pathOf(file))
}

func pathOf(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }

// program finds the program of an image in PATH.
func (s *Spec) program() string {
	if len(s.Image) == 0 || path.Base(s.Path) != s.Path {
		return s.Path
	}
	for _, dir := range split(s.getenv("PATH"), ":") {
		file := path.Join(dir, s.Path)
		if st, err := os.Stat(file); err == nil && !st.IsDir() && st.Mode()&0o111 != 0 {
			return file
		}
	}
	return s.Path
}
