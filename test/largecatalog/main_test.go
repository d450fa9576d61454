//go:build largecatalog

package largecatalog

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

var (
	sizes        = flag.String("sizes", "300", "numbers of functions, in ascending order and separated by commas")
	programFlag  = flag.String("program", "", "the program rubato to test; by default it is built")
	without      = flag.String("without", "", "phases to leave out, separated by commas")
	parentDir    = flag.String("dir", "/var/tmp", "directory on a real disk, for data and logs")
	distinctCode = flag.Bool("distinct-code", false, "store an artifact for each function, instead of each tenant")
	lastVersion  = flag.Uint64("last-version", 100, "newest version of the functions that have three; at least 4")
	idleTime     = flag.Duration("idle", 130*time.Second, "how long to measure an idle leader; Go collects garbage every 2m")

	serversDir = flag.String("servers", "", "for the tests' own use: run NATS and etcd in this directory")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *serversDir == "" {
		os.Exit(progtest.Main(m))
	}
	err := runServers(*serversDir)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// serverURLs is the content of urlsFile, which runServers writes when the servers are ready.
type serverURLs struct{ NATS, Etcd string }

const urlsFile = "urls.json"

// runServers runs NATS and etcd as "rubato site" does. They get a process, so that their memory can be measured.
func runServers(dir string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	running, err := servers.Start(ctx, servers.Loopback(dir), slog.Default())
	if err != nil {
		return err
	}
	defer running.Stop()
	text, err := json.Marshal(serverURLs{running.NATSURL, running.EtcdURL})
	err = cmp.Or(err, os.WriteFile(filepath.Join(dir, urlsFile), text, 0o600))
	if err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// program returns the program rubato under test.
func program(t *testing.T) string {
	if *programFlag != "" {
		return *programFlag
	}
	return progtest.Rubato(t)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
