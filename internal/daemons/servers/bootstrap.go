package servers

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// Etcd never forgets the initial members of a cluster. One with a wrong address can never start, and the cluster then
// tolerates no failure. So at the hub, etcd bootstraps only when each machine is reachable at its address. The check
// dials the NATS servers, because they start first.

// bootstrapInterval is the time between two attempts to reach the others.
const bootstrapInterval = 100 * time.Millisecond

// awaitBootstrap reports whether the cluster exists. If not, it returns when all machines are up for the first start.
func awaitBootstrap(ctx context.Context, cfg Config, peers []string, t *tls.Config, log *slog.Logger) (bool, error) {
	var logged time.Time
	var last string
	for {
		var missing []string
		if len(cfg.Hub.Addresses) == 0 {
			missing = awaitPeers(ctx, cfg)
		}
		// This comes second: an existing cluster is found as soon as its machines are up.
		if is, err := exists(ctx, peers, t, log); err != nil || is || len(missing) == 0 {
			return is, err
		}
		if who := joinNames(missing); who != last || time.Since(logged) > waitLogInterval {
			logged, last = time.Now(), who
			log.Warn(fmt.Sprintf("waiting for %s: the first start needs all %s", who, numbers[len(cfg.Peers)]),
				"advice", "start them, and check the addresses in the setting servers")
		}
	}
}

// waitLogInterval is how often the same warning is logged.
const waitLogInterval = time.Minute

// joinNames lists names like "a, b and c".
func joinNames(names []string) string {
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// numbers has the possible sizes of a cluster.
var numbers = map[int]string{3: "three", 5: "five"}

// awaitPeers waits for all NATS servers, and returns those that have not responded after some seconds.
func awaitPeers(ctx context.Context, cfg Config) (names []string) {
	began := time.Now()
	for range tasks.Poll(ctx, bootstrapInterval) {
		if names = absent(ctx, cfg); len(names) == 0 || time.Since(began) > existsTimeout {
			break
		}
	}
	return names
}

// absent dials all other NATS servers concurrently, and returns the sorted names of those that are unreachable.
func absent(ctx context.Context, cfg Config) []string {
	names := slices.Sorted(maps.Keys(cfg.Peers))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			if name == cfg.Name || serverAt(ctx, cfg.Peers[name], cfg) == name {
				names[i] = ""
			}
		})
	}
	wg.Wait()
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// serverAt returns the name of the NATS server at a host, or "" if none responds. Each server sends its name first.
func serverAt(ctx context.Context, host string, cfg Config) string {
	conn, err := (&net.Dialer{Timeout: existsTimeout / 2}).DialContext(ctx, "tcp", address(host, cfg.Ports.NATS))
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }()
	if conn.SetDeadline(time.Now().Add(existsTimeout/2)) != nil {
		return ""
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	var info struct {
		Name string `json:"server_name"`
	}
	text, ok := strings.CutPrefix(line, "INFO ")
	if err != nil || !ok || json.Unmarshal([]byte(text), &info) != nil {
		return ""
	}
	if t, err := cfg.TLS.Client(); err == nil && cfg.TLS.Enabled() {
		t.ServerName = host
		_ = tls.Client(conn, t).HandshakeContext(ctx) // otherwise, the server would log that it failed
	}
	return info.Name
}
