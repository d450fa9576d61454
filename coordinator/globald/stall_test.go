//go:build integration

package globald

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// mountDisk mounts a file system in a private mount namespace. run passes its directory to a command, such as
// "fsfreeze -f". The disk thaws even if the test is killed.
func mountDisk(t *testing.T) (dir string, run func(command string)) {
	t.Helper()
	base := t.TempDir()
	cmd := exec.CommandContext(context.Background(), "sh", "-ec", `PATH=$PATH:/usr/sbin
		cd "$0"; mkdir disk; truncate -s 64M image; mkfs.ext4 -q image; mount -o loop image disk
		trap 'fsfreeze -u disk' EXIT
		while echo && read -r command; do $command disk; done`, base)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Setsid: true}
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	lines := bufio.NewScanner(stdout)
	err := errors.Join(inErr, outErr, cmd.Start())
	if err != nil || !lines.Scan() {
		needtest.Lacks(t, "cannot mount an ext4 image in a private mount namespace:", err)
	}
	t.Cleanup(func() { _ = errors.Join(stdin.Close(), cmd.Wait()) })
	return fmt.Sprintf("/proc/%d/root%s/disk", cmd.Process.Pid, base), func(command string) {
		_, err := fmt.Fprintln(stdin, command)
		if err != nil || !lines.Scan() {
			t.Errorf("%s failed: %v", command, err)
		}
	}
}

func bedWithDisks(t *testing.T, replicas int) (*bed, map[string]func(string)) {
	t.Helper()
	disks := map[string]func(string){}
	return newBed(t, replicas, func(c *Config) {
		c.AnnounceInterval = time.Second
		c.Raft.Dir, disks[c.Raft.ID] = mountDisk(t)
	}, nil), disks
}

func changePolicy(value string) catalog.Command {
	return catalog.Command{Kind: catalog.PutPolicy, Policy: map[string]string{"key": value}}
}

// commit applies a change in the background.
func (b *bed) commit(on *member, value string) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := on.Log().Apply(b.ctx, changePolicy(value))
		result <- err
	}()
	return result
}

func TestIntegrationLeaderWithAHungDiskIsReplaced(t *testing.T) {
	t.Parallel()
	b, disks := bedWithDisks(t, 3)
	polltest.NoError(t, "a first change", func() error { return <-b.commit(b.leader(), "first") })
	hung := b.leader()
	func() {
		disks[hung.ID()]("fsfreeze -f")
		defer disks[hung.ID()]("fsfreeze -u")
		b.commit(hung, "hangs")
		polltest.Until(t, "the leader steps aside", func() bool { return !hung.Leads() })
		polltest.NoError(t, "another leader commits", func() error { return <-b.commit(b.leader(), "last") })
		if hung.Ready() == nil || !hung.healthCheck().DiskFailed {
			t.Error("the replica with the hung disk reports no problem")
		}
	}()
	polltest.Until(t, "the replica follows again", func() bool {
		var value string
		err := hung.Log().ReadStale(func(c *catalog.Catalog) { value = c.Policy()["key"] })
		return err == nil && value == "last" && hung.Ready() == nil && !hung.healthCheck().DiskFailed
	})
}

func TestIntegrationLeaderStaysIfNobodyCanTakeOver(t *testing.T) {
	t.Parallel()
	for name, replicas := range map[string]int{"alone": 1, "all disks hang": 3, "a follower is down": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, disks := bedWithDisks(t, replicas)
			polltest.NoError(t, "a first change", func() error { return <-b.commit(b.leader(), "first") })
			leader := b.leader()
			if name == "a follower is down" {
				follower := b.replicas[(slices.Index(b.replicas, leader)+1)%replicas]
				follower.Kill()
				maps.DeleteFunc(disks, func(id string, _ func(string)) bool { return id != leader.ID() })
			}
			var result <-chan error
			func() {
				for _, run := range disks {
					run("fsfreeze -f")
					defer run("fsfreeze -u")
				}
				result = b.commit(leader, "waits")
				polltest.Until(t, "the write counts as hung", leader.Log().Stalled)
				until := time.Now().Add(3 * leader.cfg.AnnounceInterval)
				polltest.Until(t, "three probes", func() bool { return !leader.Leads() || time.Now().After(until) })
				if !leader.Leads() {
					t.Error("the leader stepped aside, although no other replica can lead")
				}
			}()
			if err := <-result; err != nil {
				t.Errorf("the change that waited for the disks: %v", err)
			}
		})
	}
}

func TestIntegrationProbeFollowsTheDisk(t *testing.T) {
	t.Parallel()
	dir, run := mountDisk(t)
	for _, step := range []struct {
		command string
		timeout time.Duration
		fails   bool
	}{
		{"true", time.Minute, false},
		{"fsfreeze -f", time.Second, true},
		{"fsfreeze -u", time.Minute, false},
		{"mount -o remount,ro", time.Minute, true},
		{"mount -o remount,rw", time.Minute, false},
	} {
		run(step.command)
		if got := durable.DiskFails(dir, step.timeout); got != step.fails {
			t.Errorf("after %q, the disk fails: %v", step.command, got)
		}
	}
}
