package process

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/launch"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/netns"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/prepare"
	"github.com/rubato-faas/rubato/internal/sandbox/process/runtimes"
)

// Where isolated functions find their files, as on AWS Lambda.
const (
	taskDir    = "/var/task"
	optDir     = "/opt"
	inputsDir  = "/var/inputs"
	runtimeDir = "/var/runtime"
	cacheDir   = "/var/cache" // what interpreters have compiled, for the next sandbox of the function
	certsDir   = "/var/certs" // see trustFiles
	tmpDir     = "/tmp"
	varTmpDir  = "/var/tmp"
	// imageCache is where Python in an image keeps what it has compiled. Its own directories are not kept.
	imageCache = "/var/cache/rubato"
	// taskFile is a function that is one file.
	taskFile = taskDir + "/bootstrap"
)

// programMounts returns the mounts for the function's interpreter. The command of a web server can start any.
func (b *box) programMounts() (mounts []prepare.Mount) {
	var files []string
	if b.fn.Web != nil {
		files = slices.Sorted(maps.Values(runtimes.Found()))
	} else if b.fn.Interpreter != "" {
		files = []string{b.prog.path}
	}
	for _, file := range files {
		mounts = append(mounts, interpreterMounts(file)...)
	}
	return mounts
}

// interpreterMounts returns the mounts for an interpreter outside the system directories, such as one in somebody's
// home directory, with its libraries. It can be a link, as in an environment of Python's venv.
func interpreterMounts(file string) (mounts []prepare.Mount) {
	real, err := filepath.EvalSymlinks(file)
	if err != nil {
		return nil // starting it will report the error
	}
	for _, prefix := range []string{filepath.Dir(filepath.Dir(file)), filepath.Dir(filepath.Dir(real))} {
		if strings.HasPrefix(prefix+"/", "/usr/") || prefix == "/" {
			continue
		}
		for _, sub := range []string{"bin", "lib", "lib64", "pyvenv.cfg"} {
			m := prepare.Mount{From: filepath.Join(prefix, sub), To: filepath.Join(prefix, sub)}
			if _, err := os.Stat(m.From); err == nil && !slices.Contains(mounts, m) {
				mounts = append(mounts, m)
			}
		}
	}
	return mounts
}

// isolate decides what the sandbox sees of the node's files, if the function is to be isolated and the node can do it.
func (b *box) isolate() error {
	if !b.rt.isolation.isolates(b.fn) {
		return nil
	}
	p := b.prog
	if p.Image != nil {
		return b.isolateImage()
	}
	b.user = b.rt.isolation.newUser()
	varTmp := filepath.Join(b.dir, "vartmp")
	b.mounts = []prepare.Mount{
		{From: b.inputs.Dir(), To: inputsDir}, {From: b.rt.runtimesDir(), To: runtimeDir},
		{From: b.tmp(), To: tmpDir, Write: true}, {From: varTmp, To: varTmpDir, Write: true},
	}
	if p.Root != "" {
		b.mounts = append(b.mounts, prepare.Mount{From: p.Root, To: taskDir})
	} else {
		b.mounts = append(b.mounts, prepare.Mount{From: p.path, To: taskFile})
	}
	if p.Opt != "" {
		b.mounts = append(b.mounts, prepare.Mount{From: p.Opt, To: optDir})
	}
	if b.fn.Interpreter != "" {
		// All sandboxes of the function may write there, and they run as different users.
		if err := errors.Join(os.MkdirAll(b.cache(), 0o755), os.Chmod(b.cache(), 0o777)); err != nil {
			return err
		}
		b.mounts = append(b.mounts, prepare.Mount{From: b.cache(), To: cacheDir, Write: true})
	}
	owner := cmp.Or(b.user, -1)
	return errors.Join(os.Chown(b.tmp(), owner, owner), os.Mkdir(varTmp, 0o755), os.Chown(varTmp, owner, owner))
}

// isolateImage is isolate for a container image.
func (b *box) isolateImage() error {
	b.user = b.rt.isolation.imageUser()
	b.mounts = []prepare.Mount{
		{From: b.inputs.Dir(), To: inputsDir}, {From: b.tmp(), To: tmpDir, Write: true},
		{From: b.cache(), To: imageCache, Write: true},
	}
	if err := os.MkdirAll(b.cache(), 0o755); err != nil || b.user == 0 {
		return err
	}
	return errors.Join(os.Chown(b.cache(), b.user, b.user), os.Chown(b.tmp(), b.user, b.user))
}

// cache is the directory for what an interpreter has compiled. A pre-started one has its own.
func (b *box) cache() string {
	if b.unassigned() {
		return filepath.Join(b.dir, "cache")
	}
	name := b.fn.Tenant
	// Python validates bytecode by its source's size and mtime in seconds, which files of different layers can share.
	if len(b.fn.Layers) > 0 {
		layers := sha256.New()
		for _, l := range b.fn.Layers {
			fmt.Fprintln(layers, l.Artifact)
		}
		name += fmt.Sprintf("+%x", layers.Sum(nil))
	}
	return filepath.Join(b.rt.cacheDir(b.fn.Artifact), name)
}

// sandboxPath translates a path on the node to the path inside the sandbox.
func (b *box) sandboxPath(file string) string {
	for _, m := range b.mounts {
		if rest, ok := strings.CutPrefix(file, m.From); ok && (rest == "" || rest[0] == '/') {
			return m.To + rest
		}
	}
	return file
}

// launch starts the process, isolated or not. With namespaces, it returns its init.
func (b *box) launch(cmd *exec.Cmd) (*launch.Init, error) {
	if err := b.checkGVisor(); err != nil {
		return nil, err
	}
	if b.mounts == nil && b.rt.isolation.restricts(b.fn) {
		return nil, b.restrict(cmd)
	}
	if b.mounts == nil {
		return nil, b.quota.start(cmd)
	}
	s := &prepare.Spec{
		Root: filepath.Join(b.dir, "root"), Path: b.sandboxPath(cmd.Path), Dir: b.sandboxPath(cmd.Dir), User: b.user,
		Tasks: maxTasks, Filter: b.rt.isolation.filter,
		Mounts: slices.Concat(deviceMounts(), systemMounts(b.rt.cfg.SharedPaths), b.programMounts()),
	}
	if b.prog.Image != nil {
		s.Mounts, s.Path, s.Dir = b.imageMounts(), cmd.Path, cmd.Dir
		s.ImageDir, s.Image = b.rt.store.Dir(), b.prog.ImageLayers
		s.ImageUser, s.Volumes = b.prog.Image.User, slices.Sorted(maps.Keys(b.prog.Image.Volumes))
	}
	s.Mounts = append(s.Mounts, b.acceleratorMounts()...)
	for _, a := range cmd.Args {
		s.Args = append(s.Args, b.sandboxPath(a))
	}
	for _, m := range b.mounts {
		if m.To == tmpDir || m.To == varTmpDir { // first, since an interpreter or a shared path can be below them
			s.Mounts = slices.Insert(s.Mounts, 0, m)
			continue
		}
		if m.To != optDir {
			s.Mounts = append(s.Mounts, m)
			continue
		}
		layers, err := os.ReadDir(m.From) // mounted one by one, since an interpreter can be in /opt, too
		if err != nil {
			return nil, err
		}
		for _, l := range layers {
			name := l.Name()
			s.Mounts = append(s.Mounts, prepare.Mount{From: filepath.Join(m.From, name), To: filepath.Join(optDir, name)})
		}
	}
	if err := os.MkdirAll(s.Root, 0o755); err != nil {
		return nil, err
	}
	network, private := b.listener.(*netns.Network)
	if private {
		var err error
		if s.Network, err = network.Spec(b.rt.isolation.network(b.fn) == api.NetworkOutbound); err != nil {
			return nil, err
		}
	}
	b.useGVisor(s)
	inside, first, err := launch.Start(cmd, s, b.quota.start)
	if err != nil || !private {
		return first, err
	}
	if err := network.Attach(inside, b.rt.outbound, b.port, b.out.note); err != nil {
		_, _ = cmd.Process.Kill(), cmd.Wait() // they say less than err
		return nil, errors.Join(err, first.Close())
	}
	return first, nil
}

// restrict starts the process without namespaces. It may use only the files that it needs. That excludes /tmp,
// which all sandboxes would share.
func (b *box) restrict(cmd *exec.Cmd) error {
	p := b.prog
	s := &prepare.Spec{Path: cmd.Path, Args: cmd.Args, Dir: cmd.Dir, Filter: b.rt.isolation.filter}
	s.Mounts = slices.Concat(deviceMounts(), systemMounts(b.rt.cfg.SharedPaths), b.programMounts(), b.acceleratorMounts(),
		writableMounts("/dev/ptmx", "/dev/pts"), []prepare.Mount{
			{From: "/dev/shm", Write: true, Unlisted: true}, // process pools create semaphores there, with random names
			{From: b.dir, Write: true}, {From: "/proc"}, {From: b.rt.runtimesDir()},
			{From: "/etc/passwd"}, {From: "/etc/group"},
			{From: p.path}, {From: "/proc/self/exe"}, // the built-in examples are in the node's program
		})
	for _, dir := range []string{p.Root, p.Opt} {
		if dir != "" {
			s.Mounts = append(s.Mounts, prepare.Mount{From: dir})
		}
	}
	if b.fn.Network != api.NetworkHost {
		s.SessionDir = b.rt.isolation.sessionDir
	}
	_, _, err := launch.Start(cmd, s, b.quota.start)
	return err
}
