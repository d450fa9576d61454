package testbed

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

const (
	gatewayAddress = "127.0.0.1:7070"
	gatewayURL     = "http://" + gatewayAddress
	zoneName       = "main"
	// buildTimeout limits the start of a cluster, with its uploads and deployments.
	buildTimeout = 5 * time.Minute
	// defaultRecords is the default of zone.scheduler.records.
	defaultRecords = 4096
)

// object is a part of a JSON document.
type object = map[string]any

// build returns when the cluster is ready and has the functions and data of the jobs.
func (w *worker) build(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, buildTimeout)
	defer cancel()
	if err := buildNetwork(ctx, w.LinksMbps, sceneNamed(w.Scene).storeMbps); err != nil {
		return err
	}
	g, both := errgroup.WithContext(ctx)
	g.Go(func() error { return w.startS3(both) })
	g.Go(func() error {
		if err := w.startDaemons(both); err != nil {
			return err
		}
		return w.putInputs(both)
	})
	if err := g.Wait(); err != nil {
		return err
	}
	return w.deploy(ctx) // last, so that the load follows at once
}

func (w *worker) startDaemons(ctx context.Context) error {
	cfg := servers.Loopback(workDir + "/servers")
	cfg.Listen = hubAddress
	s, err := servers.Start(ctx, cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	daemon := func(name, address string, settings object, line ...string) error {
		settings["nats"], settings["http"] = object{"urls": []string{s.NATSURL}}, object{"listen": address}
		file := filepath.Join(w.logs, name+".yaml")
		if err := writeJSON(file, settings); err != nil {
			return err
		}
		cmd := command(context.WithoutCancel(ctx), append(line, "--config", file)...)
		return w.serve(ctx, name, cmd, "http://"+address+"/readyz")
	}
	g.Go(func() error {
		raft := object{"id": "g", "dir": workDir + "/coordinator", "peers": object{"g": "127.0.0.1:7081"}}
		return daemon("coordinator", "127.0.0.1:7080", object{"raft": raft}, w.Binary, "global")
	})
	g.Go(func() error { return daemon("scheduler", gatewayAddress, w.zoneSettings(s.EtcdURL), w.Binary, "zone") })
	for i := range w.Quotas {
		line := w.Cgroups.Inside(nodeName(i), onNode(i, w.Binary, "node")...)
		g.Go(func() error { return daemon(nodeName(i), nodeAddress(i)+":7090", w.nodeSettings(i), line...) })
	}
	return g.Wait()
}

func (w *worker) zoneSettings(etcdURL string) object {
	calls := 0
	for _, j := range w.jobs {
		calls += len(j.Steps)
	}
	policy, delay, hasDelay := strings.Cut(w.Policy, "=")
	scheduler := object{"policy": policy, "seed": w.Seed, "records": max(defaultRecords, calls)}
	if hasDelay {
		scheduler["rule"] = object{"fixed_delay": delay}
	}
	if sceneNamed(w.Scene).admitsAll {
		scheduler["max_wait_runs"], scheduler["max_backlog"] = 0, "0s"
	}
	return object{
		"etcd": object{"endpoints": []string{etcdURL}}, "gateway": object{"auth": "off"},
		"zone": object{"zone": zoneName, "tier": "core", "name": "z", "dir": workDir + "/scheduler", "scheduler": scheduler},
	}
}

// nodeSettings say nothing about the node's link and CPU.
func (w *worker) nodeSettings(i int) object {
	capacity := object{"slots": w.Slots, "memory_mb": w.MemoryMB, "cache_bytes": int64(w.CacheMiB) << 20, "by_use": true}
	node := object{"zone": zoneName, "name": nodeName(i), "dir": workDir + "/" + nodeName(i), "node": capacity}
	if sceneNamed(w.Scene).peers {
		node["peers"] = object{"listen": ":7091"}
	}
	return object{
		"node":      node,
		"s3_stores": []object{{"name": s3Store, "url": s3URL, "tenants": []string{"*"}}},
	}
}

// serve starts a server and waits until a URL responds with 200. If the server ever exits, the trial is aborted.
func (w *worker) serve(ctx context.Context, name string, cmd *exec.Cmd, readyURL string) error {
	if err := w.start(name, cmd); err != nil {
		return err
	}
	go func() {
		_ = cmd.Wait() // ProcessState has the reason
		w.abort(fmt.Errorf("%s exited (%v): %s", name, cmd.ProcessState, w.logTail(name)))
	}()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, readyURL, nil)
	for ; err == nil; err = bench.Pause(ctx, pollInterval) {
		if resp, err := w.http.Do(req); err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK {
			return nil
		}
	}
	return fmt.Errorf("%s is not ready: %w: %s", name, err, w.logTail(name))
}

// start starts a process with its output in a log file.
func (w *worker) start(name string, cmd *exec.Cmd) error {
	log, err := os.Create(filepath.Join(w.logs, name+".log"))
	if err != nil {
		return err
	}
	cmd.Stdout, cmd.Stderr = log, log
	return cmp.Or(cmd.Start(), log.Close())
}

func (w *worker) logTail(name string) []byte {
	output, _ := os.ReadFile(filepath.Join(w.logs, name+".log")) // it only adds to an error
	return tail(output)
}

func writeJSON(file string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o666)
}
