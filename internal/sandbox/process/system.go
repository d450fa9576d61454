package process

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/prepare"
)

// systemPaths are the files and directories of the machine that every isolated function sees, if they exist. They are
// listed, and not derived from permissions, because world-readable files in /etc hold credentials, too: those of
// package managers, for example.
var systemPaths = []string{
	"/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/libx32", "/nix/store", "/sys",
	// The loader and the C library
	"/etc/alternatives", "/etc/gai.conf", "/etc/host.conf", "/etc/hosts", "/etc/ld-musl-*", "/etc/ld.so.cache",
	"/etc/ld.so.conf", "/etc/ld.so.conf.d", "/etc/localtime", "/etc/nsswitch.conf", "/etc/protocols", "/etc/resolv.conf",
	"/etc/services", "/etc/timezone",
	// The distribution
	"/etc/*-release", "/etc/debian_version",
	// TLS
	"/etc/ca-certificates", "/etc/ca-certificates.conf", "/etc/crypto-policies", "/etc/pki/ca-trust", "/etc/pki/java",
	"/etc/pki/tls/cert.pem", "/etc/pki/tls/certs", "/etc/pki/tls/openssl.cnf", "/etc/ssl/cert.pem", "/etc/ssl/certs",
	"/etc/ssl/openssl.cnf", "/var/lib/ca-certificates",
	// Languages
	"/etc/R/Makeconf", "/etc/R/Renviron", "/etc/R/ldpaths", "/etc/dotnet", "/etc/java", "/etc/java-*",
	"/etc/maven/logging", "/etc/maven/m2.conf", "/etc/mono", "/etc/odbcinst.ini", "/etc/php.d",
	"/etc/php/*/cli/conf.d", "/etc/php/*/mods-available",
	// Browsers, documents and graphics
	"/etc/ImageMagick-*", "/etc/OpenCL", "/etc/chromium.d", "/etc/fonts", "/etc/ghostscript",
	"/etc/libreoffice", "/etc/mime.types", "/etc/nginx/mime.types", "/etc/papersize", "/etc/texmf", "/etc/vulkan",
	"/etc/xml", "/var/lib/ghostscript", "/var/lib/texmf",
}

// devices are those that every isolated function can use. For GPUs see acceleratorMounts.
var devices = []string{"/dev/full", "/dev/null", "/dev/random", "/dev/tty", "/dev/urandom", "/dev/zero"}

// CheckPaths validates a setting with paths of the machine, such as Config.SharedPaths.
func CheckPaths(setting string, patterns []string) error {
	var v api.Validator
	for _, p := range patterns {
		_, err := path.Match(p, "") // unlike filepath.Match, it checks all of the pattern
		v.Require(err == nil && filepath.IsAbs(p), "%s %q: want an absolute path, or a pattern like /a/b*", setting, p)
	}
	return v.Err()
}

// systemMounts returns read-only mounts for systemPaths and for the patterns in extra. Call it at each start, since
// programs are installed and removed while a node runs.
func systemMounts(extra []string) []prepare.Mount {
	mounts := []prepare.Mount{{From: "/proc/self/mounts", To: "/etc/mtab", Link: true}}
	for _, file := range existing(slices.Concat(systemPaths, extra)...) {
		m := prepare.Mount{From: file, To: file}
		if filepath.Dir(file) == "/" { // /bin is often a link to /usr/bin
			if to, err := os.Readlink(file); err == nil && strings.HasPrefix(filepath.Join("/", to), "/usr/") {
				m.From, m.Link = to, true
			}
		}
		if !slices.Contains(mounts, m) {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// imageMounts returns what a sandbox with an image sees of the machine.
func (b *box) imageMounts() []prepare.Mount {
	paths := []string{"/sys", "/etc/hosts", "/etc/resolv.conf"}
	if b.fn.Needs.Accelerator != "" {
		paths = append(paths, b.rt.cfg.AcceleratorFiles...)
	}
	mounts := deviceMounts()
	for _, file := range existing(paths...) {
		mounts = append(mounts, prepare.Mount{From: file, To: file})
	}
	return mounts
}

// deviceMounts returns the content of /dev. The launcher adds /dev/pts and /dev/shm.
func deviceMounts() []prepare.Mount {
	return append(writableMounts(devices...),
		prepare.Mount{From: "pts/ptmx", To: "/dev/ptmx", Link: true},
		prepare.Mount{From: "/proc/self/fd", To: "/dev/fd", Link: true},
		prepare.Mount{From: "/proc/self/fd/0", To: "/dev/stdin", Link: true},
		prepare.Mount{From: "/proc/self/fd/1", To: "/dev/stdout", Link: true},
		prepare.Mount{From: "/proc/self/fd/2", To: "/dev/stderr", Link: true})
}

// writableMounts returns mounts for the files that match the patterns.
func writableMounts(patterns ...string) (mounts []prepare.Mount) {
	for _, file := range existing(patterns...) {
		mounts = append(mounts, prepare.Mount{From: file, To: file, Write: true})
	}
	return mounts
}

// existing returns the files that match the patterns, without dangling links.
func existing(patterns ...string) (files []string) {
	for _, pattern := range patterns {
		found := []string{pattern}
		if strings.ContainsAny(pattern, `*?[\`) {
			found, _ = filepath.Glob(pattern) // the patterns are valid
		}
		for _, file := range found {
			if _, err := os.Stat(file); err == nil {
				files = append(files, file)
			}
		}
	}
	return files
}
