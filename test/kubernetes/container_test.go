//go:build compat

package kubernetes

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// podSpec has the fields of a pod that the kubelet here applies.
type podSpec struct {
	TerminationGracePeriodSeconds int
	HostUsers                     *bool
	SecurityContext               struct {
		RunAsUser, RunAsGroup, FSGroup uint32
		SeccompProfile                 struct{ Type, LocalhostProfile string }
	}
	Containers []containerSpec
	Volumes    []volume
}

type volume struct {
	Name   string
	Secret *struct {
		SecretName  string
		DefaultMode os.FileMode
	}
	PersistentVolumeClaim *struct{ ClaimName string }
}

type containerSpec struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct{ ResourceFieldRef struct{ Resource string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	LivenessProbe, ReadinessProbe probe
	Resources                     struct{ Limits struct{ CPU, Memory string } }
	SecurityContext               struct {
		Privileged, ReadOnlyRootFilesystem, AllowPrivilegeEscalation bool
		ProcMount                                                    string
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
}

type probe struct {
	HTTPGet                                         struct{ Path, Port string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

func (c *containerSpec) port(name string) int {
	for _, p := range c.Ports {
		if p.Name == name {
			return p.ContainerPort
		}
	}
	return 0
}

// container is a pod's container in runc.
type container struct {
	k               *kubelet
	id, ip, dir, of string
	exited          chan error
	syncSecret      func() error
}

func (c *container) runc(args ...string) []string {
	return append([]string{"--root", filepath.Join(c.k.root, "runc")}, args...)
}

func (c *container) signal(name string) error {
	_, err := run("", "runc", c.runc("kill", c.id, name)...)
	return err
}

func (c *container) remove() {
	_, _ = run("", "runc", c.runc("delete", "--force", c.id)...)
	if c.k.t.Failed() {
		c.k.t.Logf("log of %s at %s:\n%s", c.of, c.ip, c.log())
	}
}

func (c *container) log() []byte {
	log, _ := os.ReadFile(filepath.Join(c.dir, "log"))
	return log[max(0, len(log)-6000):]
}

// start starts the n-th container, with a network namespace on the bridge.
func (k *kubelet) start(p *pod, n int) (*container, error) {
	ip := fmt.Sprintf("10.88.1.%d", n)
	c := &container{k: k, id: containerID(ip), ip: ip, of: p.Metadata.Name, exited: make(chan error, 1)}
	c.dir = filepath.Join(k.root, c.id)
	if err := os.Mkdir(c.dir, 0o755); err != nil {
		return c, err
	}
	spec, err := c.spec(p)
	if err != nil {
		return c, err
	}
	spec.Hooks = &specs.Hooks{CreateRuntime: []specs.Hook{{Path: "/bin/sh", Env: os.Environ(), Args: []string{"sh", "-ec", `
		pid=$(sed -E 's/.*"pid":([0-9]+).*/\1/')
		ip link add "$0" type veth peer name eth0 netns "$pid"
		ip link set "$0" master pods up
		nsenter -t "$pid" -n sh -ec "ip link set lo up; ip address add $1/16 dev eth0; ip link set eth0 up
			ip route add default via $2"`, fmt.Sprint("pod", n), ip, hostIP}}}}
	config, err := json.Marshal(spec)
	if err != nil {
		return c, err
	}
	log, err := os.Create(filepath.Join(c.dir, "log"))
	if err = errors.Join(err, os.WriteFile(filepath.Join(c.dir, "config.json"), config, 0o644)); err != nil {
		return c, err
	}
	cmd := exec.Command("runc", c.runc("run", "--bundle", c.dir, c.id)...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return c, err
	}
	go func() { c.exited <- errors.Join(cmd.Wait(), log.Close()) }()
	return c, nil
}

// userOffset is the first host user of a pod with a user namespace.
const userOffset = 1 << 20

// spec translates a pod as a container runtime does.
func (c *container) spec(p *pod) (*specs.Spec, error) {
	ps, cs := &p.Spec, &p.Spec.Containers[0]
	s := &specs.Spec{
		Version: "1.0.2", Hostname: p.Metadata.Name,
		Root: &specs.Root{Path: filepath.Join(c.k.root, "image"), Readonly: cs.SecurityContext.ReadOnlyRootFilesystem},
		Process: &specs.Process{
			Cwd: "/", Args: slices.Concat(c.k.config.Entrypoint, cs.Args), Env: slices.Clone(c.k.config.Env),
			User:         specs.User{UID: ps.SecurityContext.RunAsUser, GID: ps.SecurityContext.RunAsGroup},
			Capabilities: &specs.LinuxCapabilities{}, NoNewPrivileges: !cs.SecurityContext.Privileged,
		},
		Linux: &specs.Linux{CgroupsPath: "rubato-test-" + c.id, Resources: &specs.LinuxResources{}},
		Mounts: []specs.Mount{
			{Destination: "/proc", Type: "proc", Source: "proc"},
			{Destination: "/dev", Type: "tmpfs", Source: "tmpfs", Options: []string{"mode=755"}},
			{Destination: "/dev/pts", Type: "devpts", Source: "devpts", Options: []string{"newinstance", "ptmxmode=0666"}},
			{Destination: "/dev/shm", Type: "tmpfs", Source: "shm", Options: []string{"mode=1777", "size=64m"}},
		},
	}
	for _, kind := range []specs.LinuxNamespaceType{"pid", "network", "ipc", "uts", "mount"} {
		s.Linux.Namespaces = append(s.Linux.Namespaces, specs.LinuxNamespace{Type: kind})
	}
	for _, e := range cs.Env {
		limits := map[string]string{"limits.cpu": cs.Resources.Limits.CPU}
		s.Process.Env = append(s.Process.Env, e.Name+"="+cmp.Or(e.Value, limits[e.ValueFrom.ResourceFieldRef.Resource]))
	}
	gibibytes, err := strconv.ParseInt(strings.TrimSuffix(cs.Resources.Limits.Memory, "Gi"), 10, 64)
	if err != nil {
		return nil, err
	}
	s.Linux.Resources.Memory = &specs.LinuxMemory{Limit: new(gibibytes << 30)}
	if err := c.secure(s, ps); err != nil {
		return nil, err
	}
	return s, c.mount(s, p)
}

func (c *container) secure(s *specs.Spec, ps *podSpec) (err error) {
	security, mode := ps.Containers[0].SecurityContext, "ro"
	if ps.HostUsers != nil && !*ps.HostUsers {
		ids := []specs.LinuxIDMapping{{HostID: userOffset, Size: 1 << 16}}
		s.Linux.Namespaces = append(s.Linux.Namespaces, specs.LinuxNamespace{Type: "user"})
		s.Linux.UIDMappings, s.Linux.GIDMappings = ids, ids
	}
	switch profile := ps.SecurityContext.SeccompProfile; {
	case security.Privileged:
		var features struct {
			Linux struct{ Capabilities []string }
		}
		out, _ := run("", "runc", "features")
		err = json.Unmarshal([]byte(out), &features)
		var all []string
		for i, name := range features.Linux.Capabilities { // in the order of their numbers
			if has, _ := unix.PrctlRetInt(unix.PR_CAPBSET_READ, uintptr(i), 0, 0, 0); has == 1 {
				all = append(all, name)
			}
		}
		s.Process.Capabilities, mode = &specs.LinuxCapabilities{Bounding: all, Effective: all, Permitted: all}, "rw"
		s.Linux.Resources.Devices = []specs.LinuxDeviceCgroup{{Allow: true, Access: "rwm"}}
	case profile.Type == "Localhost":
		b, _ := os.ReadFile(filepath.Join(chart, "seccomp", profile.LocalhostProfile))
		err = json.Unmarshal(b, &s.Linux.Seccomp)
	default:
		s.Linux.Seccomp, err = seccomp.GetDefaultProfile(s)
	}
	if !security.Privileged && security.ProcMount != "Unmasked" {
		s.Linux.MaskedPaths = []string{"/proc/kcore", "/proc/keys", "/proc/timer_list", "/sys/firmware"}
		s.Linux.ReadonlyPaths = []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"}
	}
	s.Mounts = append(s.Mounts, specs.Mount{Destination: "/sys", Type: "sysfs", Source: "sysfs", Options: []string{mode}},
		specs.Mount{Destination: "/sys/fs/cgroup", Type: "cgroup", Source: "cgroup", Options: []string{mode}})
	return err
}

// mount makes a pod's volumes, and its files for DNS.
func (c *container) mount(s *specs.Spec, p *pod) error {
	bind := func(source, target string, readOnly bool) {
		s.Mounts = append(s.Mounts, specs.Mount{
			Destination: target, Source: source, Options: []string{"rbind",
				map[bool]string{true: "ro", false: "rw"}[readOnly]},
		})
	}
	owner := len(s.Linux.UIDMappings) * userOffset
	group := owner + int(p.Spec.SecurityContext.FSGroup)
	var errs []error
	for name, text := range map[string]string{
		"resolv.conf": resolvConf(p.Metadata.Namespace), "hosts": "127.0.0.1 localhost\n" + c.ip + " " + p.Metadata.Name,
	} {
		errs = append(errs, os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o644))
		bind(filepath.Join(c.dir, name), "/etc/"+name, true)
	}
	for _, m := range p.Spec.Containers[0].VolumeMounts {
		v := p.Spec.Volumes[slices.IndexFunc(p.Spec.Volumes, func(v volume) bool { return v.Name == m.Name })]
		dir := filepath.Join(c.dir, v.Name)
		if v.PersistentVolumeClaim != nil {
			dir = filepath.Join(c.k.root, v.PersistentVolumeClaim.ClaimName)
		}
		errs = append(errs, os.MkdirAll(dir, 0), os.Chown(dir, owner, group), os.Chmod(dir, 0o777))
		bind(dir, m.MountPath, m.ReadOnly)
		if v.Secret != nil {
			path := "/api/v1/namespaces/" + p.Metadata.Namespace + "/secrets/" + v.Secret.SecretName
			c.syncSecret = func() error { return c.k.writeSecret(path, dir, v.Secret.DefaultMode, owner, group) }
			errs = append(errs, c.syncSecret())
		}
	}
	return errors.Join(errs...)
}

// writeSecret updates a Secret's volume as the kubelet does: the files are links, and all change at once.
func (k *kubelet) writeSecret(path, dir string, mode os.FileMode, owner, group int) error {
	var secret struct {
		Metadata struct{ ResourceVersion string }
		Data     map[string][]byte
	}
	if err := k.Do(http.MethodGet, path, nil, &secret); err != nil {
		return err
	}
	version := "..v" + secret.Metadata.ResourceVersion
	if os.Mkdir(filepath.Join(dir, version), 0o755) != nil {
		return nil // unchanged
	}
	var errs []error
	for name, text := range secret.Data {
		file := filepath.Join(dir, version, name)
		errs = append(errs, os.WriteFile(file, text, mode), os.Chown(file, owner, group))
		_ = os.Symlink("..data/"+name, filepath.Join(dir, name)) // it may exist
	}
	next := filepath.Join(dir, "..next")
	return errors.Join(append(errs, os.Symlink(version, next), os.Rename(next, filepath.Join(dir, "..data")))...)
}
