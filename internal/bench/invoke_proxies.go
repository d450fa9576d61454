package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/base/freeport"
)

// plainProxies forward to one server, with connection reuse and otherwise their defaults. A configuration has the
// proxy's address and the server's. Its file is the last argument.
var plainProxies = []struct {
	program, config string
	args            []string
}{
	{"haproxy", `defaults
  mode http
  http-reuse always
  timeout connect 5s
  timeout client 2m
  timeout server 2m
listen app
  bind %s
  server app %s
`, []string{"-db", "-f"}},
	{"caddy", `{
	admin off
}
http://%s {
	bind 127.0.0.1
	reverse_proxy %s {
		transport http {
			keepalive_idle_conns_per_host 1024
		}
	}
}
`, []string{"run", "--adapter", "caddyfile", "--config"}},
}

// startProxies puts each of plainProxies that is installed in front of the bare server.
func (t *target) startProxies(ctx context.Context) error {
	server := t.routes[0].request.URL.Host
	for _, p := range plainProxies {
		program, err := exec.LookPath(p.program)
		if err != nil {
			t.notes = append(t.notes, p.program+": not measured, because it is not installed")
			continue
		}
		addr, err := freeport.Address()
		file := filepath.Join(t.dir, p.program+".conf")
		if err = errors.Join(err, os.WriteFile(file, fmt.Appendf(nil, p.config, addr, server), 0o600)); err != nil {
			return err
		}
		env := []string{"XDG_DATA_HOME=" + t.dir, "XDG_CONFIG_HOME=" + t.dir} // for Caddy's state
		x, err := t.startProgram(p.program, program, env, append(p.args, file)...)
		if err != nil {
			return err
		}
		url := "http://" + addr + "/"
		if err := x.await(ctx, startTimeout, func() error { return get(ctx, t.hc, url) }); err != nil {
			return err
		}
		if err := t.add(p.program, url, x); err != nil {
			return err
		}
	}
	return nil
}

var serverURLRE = regexp.MustCompile(`(?m)^ +(?:NATS|etcd) +(\S+)$`)

// startDaemons deploys the web server on a scheduler and a node that are separate processes. A minimal "rubato up" is
// their NATS, etcd and coordinator, so that the CPU time of those counts.
func (t *target) startDaemons(ctx context.Context) error {
	hub, _, err := t.startUp(ctx, "servers", "--zones", "1", "--nodes", "1", "--schedulers", "1")
	if err != nil {
		return err
	}
	banner, err := os.ReadFile(hub.log)
	urls := serverURLRE.FindAllStringSubmatch(string(banner), 2)
	if err != nil || len(urls) < 2 {
		return errors.Join(errors.New("rubato up has not printed the URLs of NATS and etcd"), err)
	}
	t.natsURL, t.etcdURL = urls[0][1], urls[1][1]
	const zone = "separate"
	scheduler, err := t.scheduler(ctx, zone, "scheduler")
	if err != nil {
		return err
	}
	node, err := t.daemon(ctx, "node", "node",
		fmt.Sprintf("node: {zone: %s, name: n1, dir: %q, node: {slots: 16}}", zone, filepath.Join(t.dir, "node")))
	if err != nil {
		return err
	}
	spec := map[string]any{"runtime": api.RuntimeProcess, "web": struct{}{}, "sites": []string{zone}}
	err = scheduler.await(ctx, startTimeout, func() error { // until the coordinator knows the zone
		return deploy(ctx, t.hc, scheduler.url, "", "web", functions.WebScript(), spec)
	})
	url := scheduler.url + "/function/web/"
	if err == nil {
		err = scheduler.await(ctx, startTimeout, func() error { return get(ctx, t.hc, url) })
	}
	return errors.Join(err, t.add("web_daemons", url, hub, scheduler, node))
}
