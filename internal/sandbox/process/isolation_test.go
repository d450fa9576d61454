package process_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/sandbox/sandboxtest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// needs skips the test if this machine lacks a capability: namespaces, outbound networks or images.
func needs(t *testing.T, capability string) {
	t.Helper()
	if err := process.Lacks(capability); err != nil {
		needtest.Lacks(t, "this machine does not let the node isolate functions: ", err)
	}
}

// isolated returns a runtime that can isolate functions. It skips the test if this machine does not allow that.
func isolated(t *testing.T) *process.Runtime {
	t.Helper()
	needs(t, api.IsolationNamespaces)
	return newRuntime(t, nil)
}

// landlockOnly takes namespaces away from r. It skips the test if the kernel has no Landlock.
func landlockOnly(t *testing.T, r *process.Runtime) {
	t.Helper()
	if err := r.LandlockOnly(); err != nil {
		needtest.Lacks(t, "this kernel has no Landlock: ", err)
	}
}

// shellScript returns an isolated function that is a shell script, and its file.
func shellScript(t *testing.T, body string) (*api.Function, string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(file, []byte("#!/bin/sh\nexec 2>&1\n"+body+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	fn := sandboxtest.Function(t, api.RuntimeProcess, file)
	fn.Isolated, fn.HoldMemory, fn.MemoryMB = true, true, 1024 // as every function that is deployed
	return fn, file
}

// prints runs a shell script in place of a function, and returns what it prints.
func prints(t *testing.T, r *process.Runtime, body string, change ...func(*api.Function)) string {
	t.Helper()
	fn, file := shellScript(t, body)
	for _, c := range change {
		c(fn)
	}
	return output(t, r, fn, file)
}

// output starts a function that exits without asking for a call, and returns what it prints.
func output(t *testing.T, r *process.Runtime, fn *api.Function, file string) string {
	t.Helper()
	var mu sync.Mutex
	var out strings.Builder
	_, err := r.Start(t.Context(), fn, file, func(text []byte) {
		mu.Lock()
		defer mu.Unlock()
		out.Write(text)
	})
	if !errors.Is(err, sandbox.ErrCrashed) {
		t.Fatal(err)
	}
	mu.Lock()
	defer mu.Unlock()
	return out.String()
}

func TestIsolatedFunctionsSeeOnlyTheirOwnFiles(t *testing.T) {
	t.Parallel()
	r := isolated(t)
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("key"), 0o644); err != nil {
		t.Fatal(err)
	}
	// Functions often keep their work in a file with a fixed name below /tmp.
	const mine = "cat /tmp/report; echo mine >/tmp/report && cat /tmp/report"
	for range 2 {
		if out := prints(t, r, mine); !strings.HasPrefix(out, "cat: ") || !strings.HasSuffix(out, "\nmine\n") {
			t.Errorf("/tmp is shared: %s", out)
		}
	}
	if out := prints(t, r, "cat "+secret+"; ls -A /home /root /var /run /mnt /srv"); strings.Contains(out, "key") ||
		!strings.Contains(out, "inputs\nruntime\ntask\ntmp") {
		t.Errorf("it sees the machine's files: %s", out)
	}
	for _, dir := range []string{"/", "/usr", "/etc", "/var/task", "/var/inputs", "/var/runtime", "/opt", "/sys", "/dev"} {
		if out := prints(t, r, "touch "+dir+"/x && echo written"); strings.Contains(out, "written") {
			t.Errorf("it can write to %s", dir)
		}
	}
	if out := prints(t, r, `echo x >/dev/null && head -c 3 /dev/zero | wc -c && echo x >/dev/shm/x && cat /dev/shm/x
		echo "$HOME $TMPDIR $LAMBDA_TASK_ROOT $RUBATO_INPUTS"; pwd`); out != "3\nx\n/tmp /tmp /tmp /var/inputs\n/tmp\n" {
		t.Errorf("what programs need is missing: %s", out)
	}
}

func TestIsolatedFunctionsHaveNoPowerOverOthers(t *testing.T) {
	t.Parallel()
	r := isolated(t)
	out := prints(t, r, `grep -E "^(Cap|NoNewPrivs|Uid|Seccomp:)" /proc/self/status; kill -0 `+strconv.Itoa(os.Getpid())+`
		mount -t tmpfs x /tmp && echo mounted; unshare -U true && echo namespace
		ls /proc >/tmp/all; grep -c "^[0-9]" /tmp/all`)
	for _, line := range []string{
		"CapInh:\t0000000000000000", "CapPrm:\t0000000000000000", "CapEff:\t0000000000000000", "CapBnd:\t0000000000000000",
		"CapAmb:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2",
	} {
		if !strings.Contains(out, line+"\n") {
			t.Errorf("want %s: %s", line, out)
		}
	}
	if strings.Contains(out, "mounted") || strings.Contains(out, "namespace") ||
		!strings.Contains(out, "No such process") || !strings.HasSuffix(out, "\n3\n") { // init, sh and ls
		t.Errorf("it sees other processes, or has privileges: %s", out)
	}
	if own := "Uid:\t" + strconv.Itoa(os.Getuid()) + "\t"; os.Getuid() == 0 && strings.Contains(out, own) {
		t.Errorf("it runs as root: %s", out)
	}
}

// Where a node cannot make namespaces, functions see what is there, but may not use it.
func TestFunctionsWithoutNamespacesAreHeldToTheirFiles(t *testing.T) {
	t.Parallel()
	r := newRuntime(t, nil)
	landlockOnly(t, r)
	shared := filepath.Join(t.TempDir(), "shared") // below /tmp, which all would share
	secret := filepath.Join(privateDir(t), "secret")
	if err := os.WriteFile(secret, []byte("key"), 0o644); err != nil {
		t.Fatal(err)
	}
	out := prints(t, r, `cat `+secret+`; echo x >$TMPDIR/x && cat $TMPDIR/x; echo x >`+shared+` && echo written
		ls /dev/shm && echo written; echo shm >/dev/shm/rubato-$$ && cat /dev/shm/rubato-$$ && rm /dev/shm/rubato-$$
		touch /usr/x /etc/x && echo written; grep -c processor /proc/cpuinfo >/dev/null && echo proc`)
	if strings.Contains(out, "key") || strings.Contains(out, "written") || !strings.Contains(out, "\nx\n") ||
		!strings.Contains(out, "\nshm\n") ||
		!strings.HasSuffix(out, "proc\n") {
		t.Errorf("it may use too much, or too little: %s", out)
	}
	fn, file := source(t, "python3", "app.handler", map[string]string{
		"app.py": "def handler(event, context):\n    return 1\n",
	})
	if res, err := do(t, started(t, r, fn, file), ""); err != nil || string(res.Payload) != "1" {
		t.Errorf("Python: %+v, %v", res, err)
	}
}

// Built-in examples run the node's own program, wherever it is installed.
func TestFunctionsWithoutNamespacesCanRunTheNodesProgram(t *testing.T) {
	r := newRuntime(t, nil)
	landlockOnly(t, r)
	own, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	const moved = "RUBATO_TEST_MOVED"
	if os.Getenv(moved) != "" {
		if out := prints(t, r, unbuilt+`=1 `+own+` -test.list NodesProgram`); out != t.Name()+"\n" {
			t.Errorf("the program did not run: %s", out)
		}
		return
	}
	program := filepath.Join(privateDir(t), "test") // not below /tmp, which all functions may use
	if out, err := exec.Command("cp", own, program).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	again := exec.CommandContext(t.Context(), program, "-test.run", t.Name())
	again.Env = append(os.Environ(), moved+"=1", unbuilt+"=1")
	if out, err := again.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// What does not end by itself has an end, and other functions go on. It is not parallel: its thousand processes
// slow down every runtime that reads /proc.
func TestIsolatedFunctionsCannotForkWithoutEnd(t *testing.T) {
	r := isolated(t)
	// The loop's own end protects the machine if nothing else does.
	const forks = "i=0; while [ $((i+=1)) -lt 3000 ]; do sleep 1000 & done; echo no limit"
	if out := prints(t, r, forks); !strings.Contains(out, "fork") {
		t.Errorf("it went on: %s", out)
	}
	if out := prints(t, r, "echo $(echo fine)"); out != "fine\n" {
		t.Errorf("another function: %s", out)
	}
}

func TestFunctionsCannotFillTheDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=64m"); err != nil {
		needtest.Lacks(t, "cannot make a small disk: ", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	r := newRuntime(t, func(c *process.Config) { c.Dir = dir })
	file := filepath.Join(t.TempDir(), "script")
	const fill = "#!/bin/sh\ncat /dev/zero >$TMPDIR/x 2>/dev/null; exec sleep 1000\n"
	if err := os.WriteFile(file, []byte(fill), 0o644); err != nil {
		t.Fatal(err)
	}
	fn := sandboxtest.Function(t, api.RuntimeProcess, file)
	for _, fn.Isolated = range []bool{true, false} {
		if _, err := r.Start(t.Context(), fn, file, nil); !errors.Is(err, api.ErrFunction) ||
			!strings.Contains(err.Error(), "disk is full") {
			t.Errorf("isolated %v: %v", fn.Isolated, err)
		}
	}
}

// running reports whether a process with this argument runs on the machine.
func running(t *testing.T, arg string) bool {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(files, func(f string) bool {
		args, _ := os.ReadFile(f) // the process may have ended
		return slices.Contains(strings.Split(string(args), "\x00"), arg)
	})
}

func TestIsolatedFunctionsLeaveNothingRunning(t *testing.T) {
	t.Parallel()
	arg := fmt.Sprint("98765.", os.Getpid()) // TestIsolationByAnOrdinaryUser runs this test at the same time
	out := prints(t, isolated(t), "setsid sleep "+arg+" & while ! grep -q sleep /proc/$!/cmdline; do :; done; echo ready")
	if out != "ready\n" || running(t, arg) {
		t.Errorf("its child goes on: %s", out)
	}
}

// TestIsolatedFunctionsEndWithTheirNode kills a node, which is this test once more.
func TestIsolatedFunctionsEndWithTheirNode(t *testing.T) {
	t.Parallel()
	r := isolated(t)
	if os.Getenv(unbuilt) == t.Name() {
		prints(t, r, fmt.Sprint("sleep 98766.", os.Getppid()))
		return
	}
	arg := fmt.Sprint("98766.", os.Getpid())
	node := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$")
	node.Env = append(os.Environ(), unbuilt+"="+t.Name())
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	polltest.Until(t, "the process runs", func() bool { return running(t, arg) })
	if err := node.Process.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	_ = node.Wait() // killed
	polltest.Until(t, "the process is gone", func() bool { return !running(t, arg) })
}

// A node can run as root, or as an ordinary user. These tests run as root in most places.
func TestIsolationByAnOrdinaryUser(t *testing.T) {
	if os.Getuid() != 0 {
		needtest.Lacks(t, "only root can have other users")
	}
	const user = 65534
	dir, err := os.MkdirTemp("", "ordinary")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	program := filepath.Join(dir, "test")
	own, err := os.ReadFile("/proc/self/exe")
	if err == nil {
		err = errors.Join(os.WriteFile(program, own, 0o755), os.Chmod(dir, 0o755), os.Chown(dir, user, user))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Parallel() // only now: a fork during the write would keep the program open, and exec would fail with ETXTBSY
	tests := exec.CommandContext(t.Context(), program, "-test.v", "-test.run", "^TestIsolatedFunctions")
	tests.Dir, tests.Env = dir, []string{
		"PATH=/usr/bin:/bin", "HOME=" + dir, "TMPDIR=" + dir, unbuilt + "=1", "GORACE=" + os.Getenv("GORACE"),
		"CI=" + os.Getenv("CI"),
	}
	tests.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user, Gid: user}}
	out, err := tests.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Logf("%s", out)
}

// An interpreter has no handler for SIGTERM, which therefore would not affect it as PID 1.
func TestInterpretersStopAtOnce(t *testing.T) {
	t.Parallel()
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": "def handler(event, context): pass\n"})
	const grace = time.Minute
	s, err := newRuntime(t, func(c *process.Config) { c.StopGrace = grace }).Start(t.Context(), fn, file, nil)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := s.Close(); err != nil || time.Since(began) >= grace {
		t.Errorf("it took %v: %v", time.Since(began), err)
	}
}

// Functions cannot write beside their code, and large packages take seconds to compile.
func TestWhatPythonCompilesServesTheNextSandbox(t *testing.T) {
	t.Parallel()
	fn, file := source(t, "python3", "app.handler", map[string]string{
		"app.py":      "import lib.part\ndef handler(event, context): return lib.part.__loader__.__class__.__name__\n",
		"lib/part.py": "",
	})
	dir := t.TempDir()
	r := newRuntime(t, func(c *process.Config) { c.Dir = dir })
	needs(t, api.IsolationNamespaces)
	var compiled [2]time.Time
	for i := range compiled {
		if res, err := do(t, started(t, r, fn, file), ""); err != nil || string(res.Payload) != `"Loader"` {
			t.Fatalf("%+v, %v", res, err)
		}
		parts, err := filepath.Glob(filepath.Join(dir, "cache", fn.Artifact, fn.Tenant, "var/task/lib/part.*.pyc"))
		if err != nil || len(parts) != 1 {
			t.Fatal(parts, err)
		}
		st, err := os.Stat(parts[0])
		if err != nil {
			t.Fatal(err)
		}
		compiled[i] = st.ModTime()
	}
	if compiled[0] != compiled[1] {
		t.Error("it was compiled again")
	}
	if r.Forget(fn.Artifact); exists(filepath.Join(dir, "cache", fn.Artifact)) {
		t.Error("it stays after the function was forgotten")
	}
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
