// Package prepare is the child side of package launch: when launch has re-executed this binary in new namespaces, it
// prepares the sandbox, starts the program that runs there, and stays as its init process. It does so before other
// packages are initialised, which would take six times as long. Go initialises packages in the order of their import
// paths, as far as their imports allow. So this one imports neither reflect nor fmt, and bytes in place of strings:
// each would let 70 other packages run first, in every sandbox.
package prepare

// Name is this binary's argv[0] when it prepares a sandbox.
const Name = "rubato-launch"

// RequiredCaps returns the capabilities that init needs, and later drops.
func RequiredCaps() []uintptr {
	// The first two are for overlayfs.
	return []uintptr{capDacOverride, capFowner, capSetpcap, capNetAdmin, capNetRaw, capSysAdmin}
}

// Spec is a program and what it sees. Paths are absolute.
type Spec struct {
	// Root is an empty directory, which becomes the sandbox's root. Without one, there are no namespaces: the program
	// sees all files at their host paths, and may use those that would be mounted.
	Root string
	// Mounts are made in this order. One that follows a writable directory which it is in gets its mount point there, so
	// that directory must not have links that a function has made.
	Mounts []Mount
	// Image are the directories of a container image, the top layer first. Their names are relative to ImageDir. Then
	// Root shows their files instead of none, and what the sandbox changes stays in memory.
	Image    []string
	ImageDir string
	// ImageUser is the image's USER, which decides HOME if the environment has none. Volumes are directories to create.
	ImageUser string
	Volumes   []string
	// Path is the program, and Dir the directory where it starts, as the sandbox sees them. In an image, Path can be a
	// name that is to be found in PATH.
	Path, Dir string
	Args      []string // with the program's name
	Env       []string // without duplicates
	// User is the program's UID and GID. 0 means the node's.
	User int
	// Tasks limits the sandbox's processes and threads, unless User is set: then all sandboxes of the user would share it.
	Tasks uint64
	// Network is the sandbox's private network. Without it, the sandbox shares the node's.
	Network *Network
	// SessionDir, if set, is a directory with Unix sockets that a program without Root must not connect to. Nor may it
	// then connect to the abstract sockets of other processes. Both need a recent kernel: see rules.
	SessionDir string
	// Filter is a seccomp BPF program. Its instructions have the same fields in the same order as the kernel's.
	Filter []Instruction
	// GVisor, if set, runs the program in gVisor, without Filter. It needs Root.
	GVisor *GVisor
}

// Instruction is one BPF instruction of a Filter.
type Instruction struct {
	Op     uint16
	Jt, Jf uint8
	K      uint32
}

// Mount bind-mounts the file or directory From at To. Links are followed.
type Mount struct {
	From, To string
	// Link makes a symbolic link to From instead.
	Link bool
	// Write: the sandbox may change it, if its user may. Devices need it, too.
	Write bool
	// Unlisted: under Landlock, the sandbox cannot list the directory, and so finds only files whose names it knows.
	Unlisted bool
}
