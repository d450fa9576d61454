package allinone_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/cli/setup"
)

func TestSchedulerGetsTheMachinesBrokers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	plan, err := setup.NewPlan([]setup.Named{{Name: "m", Address: "127.0.0.1"}}, nil, nil)
	must(t, err)
	cluster, err := setup.Create(dir, plan, time.Now(), life)
	must(t, err)
	file, password := filepath.Join(dir, "m", "site.yaml"), filepath.Join(dir, "m", "plant.password")
	must(t, os.WriteFile(password, []byte("pw\n"), 0o600))
	appendTo(t, file, `brokers:
  - {name: a, kind: mqtt, addresses: [mqtt.test], user: u, password_file: plant.password, tenants: [main]}
  - b=kafka://kafka.test,ca-file=ca.pem,tenant=main`)
	must(t, cluster.Renew())
	cfg, err := load(file, nil)
	must(t, err)
	if b := cfg.Scheduler.Brokers; len(b) != 2 || b[0].PasswordFile != password || b[1].TLS.CA != cfg.TLS().CA {
		t.Errorf("brokers: %+v", b)
	}
	if own := cfg.Scheduler.Servers; !slices.Contains(own, "127.0.0.1:4222") {
		t.Errorf("with its NATS in the process, the scheduler would not know the port: %v", own)
	}
	appendTo(t, file, "  - c=nats://localhost,tenant=main")
	if _, err := load(file, nil); !strings.Contains(fmt.Sprint(err), "cluster's own servers") {
		t.Errorf("the cluster's NATS as a broker: %v", err)
	}
}
