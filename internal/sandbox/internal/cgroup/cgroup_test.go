package cgroup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// taker is the variable that makes this test binary a program that takes so many bytes of memory and ends.
const taker = "CGROUP_TEST_TAKE"

// starter is the variable that makes this test binary run startOnMainThread.
const starter = "CGROUP_TEST_START"

func init() {
	if os.Getenv(starter) != "" {
		runtime.LockOSThread() // in init, this keeps TestMain on the main thread
	}
}

// touch takes n bytes of memory, and keeps them.
func touch(n int) {
	b, err := syscall.Mmap(-1, 0, n, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		panic(err)
	}
	for i := 0; i < n; i += 4096 {
		b[i] = 1
	}
}

func TestMain(m *testing.M) {
	if n, err := strconv.Atoi(os.Getenv(taker)); err == nil {
		touch(n)
		fmt.Println("took it")
		return
	}
	if controller := os.Getenv(mover); controller != "" {
		if err := move(controller); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		return
	}
	if os.Getenv(starter) != "" {
		if err := startOnMainThread(); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// open returns a parent, and skips the test if this machine has none.
func open(t *testing.T) *Parent {
	t.Helper()
	p, err := Open("test" + strconv.Itoa(os.Getpid()))
	if errors.Is(err, ErrUnavailable) {
		needtest.Lacks(t, err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func group(t *testing.T, p *Parent, l Limits) *Group {
	t.Helper()
	g, err := p.New(l)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		err := g.Close()
		for i := 0; i < 30 && errors.Is(err, syscall.EBUSY); i++ { // many processes exit slowly on a busy machine
			err = g.Close()
		}
		if err != nil {
			t.Error(err)
		}
	})
	return g
}

// take runs a program in the group that takes n bytes.
func take(t *testing.T, g *Group, n int) error {
	t.Helper()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = []string{taker + "=" + strconv.Itoa(n)}
	var out strings.Builder
	cmd.Stdout = &out
	if err := g.Start(cmd); err != nil {
		t.Fatal(err)
	}
	err := cmd.Wait()
	if took := out.String() == "took it\n"; took != (err == nil) {
		t.Fatalf("it printed %q and ended with %v", out.String(), err)
	}
	return err
}

func TestMemoryIsLimited(t *testing.T) {
	const limit = 64 << 20
	g := group(t, open(t), Limits{Memory: limit, Tasks: 100, Weight: 200})
	if err := take(t, g, limit/2); err != nil {
		t.Fatalf("below the limit: %v", err)
	}
	if peak, err := g.Peak(); err != nil || peak < limit/2 || peak > limit {
		t.Errorf("peak %d, %v; want at least the %d that were taken", peak, err, limit/2)
	}
	if n, err := g.Killed(); err != nil || n != 0 {
		t.Errorf("killed %d, %v; want 0", n, err)
	}
	if err := take(t, g, 2*limit); err == nil {
		t.Error("twice the limit could be taken")
	}
	if n, err := g.Killed(); err != nil || n == 0 { // v2 can count a process twice
		t.Errorf("killed %d, %v; want at least 1", n, err)
	}
	// The kernel lets a process that it kills take a few pages above the limit.
	if peak, err := g.Peak(); err != nil || peak < limit*99/100 || peak > limit*101/100 {
		t.Errorf("peak %d, %v; want about the limit, %d", peak, err, limit)
	}
}

// An old peak does not hide a lower one, and Peak still has it.
func TestRecentPeak(t *testing.T) {
	g := group(t, open(t), Limits{})
	var recent [2]int64
	for i, size := range []int{64 << 20, 16 << 20} {
		err := take(t, g, size)
		if err == nil {
			recent[i], err = g.RecentPeak()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	unknown := recent[1] == 0 && g.parent.location.unified // before Linux 6.12
	if recent[0] < 64<<20 || recent[1] >= recent[0] || recent[1] < 16<<20 && !unknown {
		t.Errorf("recent peaks %v; want 64 MB and 16 MB", recent)
	}
	if peak, err := g.Peak(); err != nil || peak < recent[0] {
		t.Errorf("peak %d, %v; want %d", peak, err, recent[0])
	}
}

// Processes that have left their process group and session end with the group, also if a new program finds them.
func TestNothingIsLeft(t *testing.T) {
	p := open(t)
	for _, how := range []struct {
		name    string
		destroy func(*Group) error
	}{
		{"close", (*Group).Close},
		{"clean", func(*Group) error { return open(t).Clean() }},
	} {
		t.Run(how.name, func(t *testing.T) {
			g := group(t, p, Limits{})
			cmd := exec.Command("/bin/sh", "-c", "setsid sleep 1000 & echo $!")
			r, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := g.Start(cmd); err != nil {
				t.Fatal(err)
			}
			var child int
			if _, err := fmt.Fscan(r, &child); err != nil {
				t.Fatal(err)
			}
			if err := how.destroy(g); err != nil {
				t.Fatal(err)
			}
			_ = cmd.Wait() // killed, or ended before
			if _, err := os.Stat(filepath.Dir(g.memory("x"))); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the group is still there: %v", err)
			}
			// Its new parent may not have reaped it yet.
			if state, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", child)); err == nil &&
				!strings.Contains(string(state), ") Z ") && !strings.Contains(string(state), ") X ") {
				t.Errorf("the child still runs: %s", state)
			}
		})
	}
}

// A thread that has started a process is back where it was.
func TestThreadsReturn(t *testing.T) {
	p := open(t)
	before, err := os.ReadFile("/proc/thread-self/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	if err := take(t, group(t, p, Limits{}), 1); err != nil {
		t.Fatal(err)
	}
	tasks, err := filepath.Glob("/proc/self/task/*/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range tasks {
		if now, err := os.ReadFile(file); err == nil && string(now) != string(before) {
			t.Errorf("%s is %q, want %q", file, now, before)
		}
	}
}

// Memory that this process takes while it starts a command is not charged to the command's group.
func TestStartersMemoryIsNotCharged(t *testing.T) {
	open(t)
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = []string{starter + "=1"}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// hookContext calls hook in Done, which exec.Cmd calls during Start.
type hookContext struct {
	context.Context
	hook func()
}

func (c hookContext) Done() <-chan struct{} {
	c.hook()
	return nil
}

func startOnMainThread() (err error) {
	const size = 32 << 20
	p, err := Open("test" + strconv.Itoa(os.Getpid()))
	if err != nil {
		return err
	}
	g, err := p.New(Limits{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.Close()) }()
	touched := false
	ctx := hookContext{context.Background(), sync.OnceFunc(func() { touch(size); touched = true })}
	cmd := exec.CommandContext(ctx, "/bin/true")
	if err := g.Start(cmd); err != nil {
		return err
	}
	if !touched {
		return errors.New("no memory was taken during the start")
	}
	if err := cmd.Wait(); err != nil {
		return err
	}
	used, _, err := g.Used()
	if used > size/2 {
		return fmt.Errorf("the empty group uses %d MB", used>>20)
	}
	return err
}

func BenchmarkStart(b *testing.B) {
	p, err := Open("bench")
	if err != nil {
		needtest.Lacks(b, err)
	}
	other, err := p.New(Limits{}) // a node seldom has no sandbox
	if err != nil {
		b.Fatal(err)
	}
	defer other.Close() //nolint:errcheck // empty
	for b.Loop() {
		g, err := p.New(Limits{Memory: 64 << 20, Tasks: 100, Weight: 100})
		if err != nil {
			b.Fatal(err)
		}
		cmd := exec.Command("/bin/true")
		if err := g.Start(cmd); err != nil {
			b.Fatal(err)
		}
		if err := errors.Join(cmd.Wait(), g.Close()); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkStartWithoutGroup(b *testing.B) {
	for b.Loop() {
		if err := exec.Command("/bin/true").Run(); err != nil {
			b.Fatal(err)
		}
	}
}
