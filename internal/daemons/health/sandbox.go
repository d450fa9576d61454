package health

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Sandboxes is what a node knows about the protection of its functions: see process.Runtime.
type Sandboxes interface {
	// Isolation returns the isolation level, with ",cgroup" if the node has cgroups.
	Isolation() string
	// Unprotected returns what functions share and why, and Unenforced the limits that they lack; nil for nothing.
	Unprotected() error
	Unenforced() error
}

// SandboxRemarks returns remarks if functions are not isolated, or their limits are not enforced.
func SandboxRemarks(s Sandboxes) []wire.Remark {
	return sandboxRemarks(s, os.DirFS("/"), os.Geteuid())
}

func sandboxRemarks(s Sandboxes, root fs.FS, uid int) (out []wire.Remark) {
	see := func(section string) string { return `See "` + section + `" in docs/guides/troubleshooting.md.` }
	level, _, hasCgroups := strings.Cut(s.Isolation(), ",")
	if why := s.Unprotected(); why != nil {
		fix := see("Functions are not isolated")
		if level == api.IsolationProcess || level == api.IsolationLandlock {
			fix = namespacesFix(why, root) + fix
		}
		out = append(out, wire.Remark{Problem: why.Error(), Fix: fix})
	}
	if why := s.Unenforced(); why != nil {
		fix := see("Limits are not enforced")
		if _, err := fs.Stat(root, "run/systemd/system"); err == nil && !hasCgroups {
			command := "systemd-run --user"
			if uid == 0 {
				command = "systemd-run"
			}
			fix = `Run it in a delegated cgroup, as with "` + command + ` --scope -p Delegate=yes rubato ...". ` + fix
		}
		// Only advice, since most containers cannot have cgroups.
		out = append(out, wire.Remark{Advice: true, Problem: why.Error(), Fix: fix})
	}
	return out
}

// namespacesFix returns a sentence about the kernel setting that explains why a node has no namespaces, or "".
func namespacesFix(why error, root fs.FS) string {
	is := func(name, want string) bool {
		value, _ := fs.ReadFile(root, "proc/sys/"+name) // not every kernel has it
		return strings.TrimSpace(string(value)) == want
	}
	// AppArmor lets a process create the namespace, and denies what follows. A container's seccomp filter does not.
	var step *fs.PathError
	notCreated := errors.As(why, &step) && step.Op == "fork/exec" && errors.Is(why, syscall.EPERM)
	switch {
	case errors.Is(why, syscall.ENOSPC) && is("user/max_user_namespaces", "0"):
		return "User namespaces are disabled: raise the sysctl user.max_user_namespaces, then restart Rubato. "
	case notCreated && is("kernel/unprivileged_userns_clone", "0"):
		return "User namespaces are disabled: set the sysctl kernel.unprivileged_userns_clone=1, then restart Rubato. "
	case !notCreated && errors.Is(why, fs.ErrPermission) && is("kernel/apparmor_restrict_unprivileged_userns", "1"):
		return "AppArmor restricts user namespaces: install Rubato's package, or add a profile for this binary. "
	}
	return ""
}

// FloorRemark is about a machine that has less isolation than its node's settings demand.
func FloorRemark(why error) wire.Remark {
	return wire.Remark{
		Urgent: true, Problem: "rejects all functions but WASM modules: " + why.Error(),
		Fix: `See "Functions are not isolated" in docs/guides/troubleshooting.md. If everybody who may deploy may also ` +
			"read the machine's keys, lower the node setting instead.",
	}
}
