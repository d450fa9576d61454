package servers

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/logtest"
)

var silent = slog.New(slog.DiscardHandler)

// An embedded server that cannot start is an error that says why, not the silent end of the process.
func TestServersThatCannotStartSayWhy(t *testing.T) {
	for _, c := range []struct{ name, file, part string }{
		{"nats", "nats/jetstream", "the embedded NATS server has failed: Can't start JetStream"},
		{"etcd", "etcd/member/wal/0000000000000000-0000000000000000.wal", "the embedded etcd has failed"},
		{"damaged etcd", "etcd/member/snap/db", "is damaged (invalid database)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			file := filepath.Join(dir, c.file)
			if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, []byte(strings.Repeat("neither a folder nor a database ", 1000)), 0o600); err != nil {
				t.Fatal(err)
			}
			s, err := Start(t.Context(), Loopback(dir), silent)
			if err == nil {
				s.Stop()
			}
			if !errors.Is(err, api.ErrUnavailable) || !strings.Contains(fmt.Sprint(err), c.part) {
				t.Errorf("%v; want %q", err, c.part)
			}
		})
	}
}

// A server that comes to its end later tells those who use it, and what to do.
func TestFaultOfARunningServerIsTold(t *testing.T) {
	dir := t.TempDir()
	s, err := Start(t.Context(), Loopback(dir), silent)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Stop()
	if err := s.Err(); err != nil {
		t.Fatalf("a healthy server has the fault %v", err)
	}
	returned := make(chan bool, 1)
	go func() { // as etcd does when its log cannot be written
		defer close(returned)
		s.failure.etcdLog().Fatal("failed to save Raft hard state and entries", zap.Error(syscall.ENOSPC))
		returned <- true
	}()
	if <-returned {
		t.Error("etcd went on after a fault")
	}
	<-s.Broken()
	if err := s.Err(); !strings.Contains(fmt.Sprint(err),
		"failed to save Raft hard state and entries: no space left on device (free space on the disk of "+dir) {
		t.Error(err)
	}
	natsLog{s.failure}.Fatalf("%s", "a later one")
	if err := s.Err(); strings.Contains(fmt.Sprint(err), "later") {
		t.Errorf("the first fault is the cause, not %v", err)
	}
}

func TestTheSameErrorIsLoggedOnceAMinute(t *testing.T) {
	f, now := newFailure(t.TempDir(), silent), time.Now()
	for _, c := range []struct {
		what     string
		after    time.Duration
		repeated bool
	}{
		{"route to b (attempt 1): refused", 0, false},
		{"route to c (attempt 1): refused", 0, false},
		{"route to b (attempt 2): refused", time.Second, true},
		{"route to b (attempt 61): refused", time.Minute, false},
		{"10.0.0.1:4711 - lid:5 - authentication error", 0, false},
		{"10.0.0.1:4712 - lid:6 - authentication error", time.Second, true},
	} {
		if got := f.repeated(c.what, now.Add(c.after)); got != c.repeated {
			t.Errorf("%s after %v: repeated %t", c.what, c.after, got)
		}
	}
}

func TestWarningsOfNATSAreLogged(t *testing.T) {
	log, lines := logtest.New()
	natsLog{newFailure("/data", log)}.Warnf("Filestore [%s] could not locate msg block %d", "jobs", 7)
	if len(lines) != 1 || !strings.Contains(<-lines, "could not locate msg block 7") {
		t.Error("the warning is not in the log")
	}
}

// A NATS server that stores nothing more says so as an error: calls with large payloads fail until it starts again.
func TestDisabledStorageIsAnError(t *testing.T) {
	log, lines := logtest.New()
	l := natsLog{newFailure("/data", log)}
	l.Errorf("JetStream out of %s resources, will be DISABLED", "File")
	l.Errorf("Error trying to connect to route (attempt %d)", 1)
	for _, want := range []string{"level=ERROR", "level=WARN"} {
		if line := <-lines; !strings.Contains(line, want) {
			t.Errorf("%q; want %s", line, want)
		}
	}
}
