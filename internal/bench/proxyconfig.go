package bench

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/examples/functions/standin"
)

// proxy is a configuration of a load balancer. Each knows the capacity of the replicas and, as weights, their speeds.
type proxy struct {
	program string // haproxy or nginx
	// about names the configuration.
	about string
	// balance is the algorithm, in the program's own syntax.
	balance string
	// priorities lets faster routes overtake slower ones in HAProxy's queue. nginx without a license has no queue.
	priorities bool
}

func (p *proxy) name() string { return p.program + " " + p.about }

// tuned reports whether the configuration is not one of the common ones.
func (p *proxy) tuned() bool { return *p != leastConn && *p != nginxLeastConn }

// The configurations that most people use, and those that did best in trials with many more.
var (
	leastConn      = proxy{"haproxy", "leastconn", "balance leastconn", false}
	nginxLeastConn = proxy{"nginx", "least_conn", "least_conn;", false}
	leastConnTuned = proxy{"haproxy", "leastconn, priorities", "balance leastconn", true}
	fastestFirst   = proxy{"haproxy", "first, priorities", "balance first", true}
	// As with Rubato, three errors in a row take a replica out. Its port stays open, so the next check, after up to 30 s,
	// puts it back.
	passiveChecks = proxy{"haproxy", "leastconn, passive checks", "balance leastconn\n  default-server check " +
		"observe layer7 error-limit 3 on-error mark-down inter 30s rise 1", false}
	// abortOnClose drops the requests of callers who have left. shortQueue also rejects requests early enough for the
	// others to complete within callerPatience.
	abortOnClose = proxy{"haproxy", "abortonclose", "balance leastconn\n  option abortonclose", false}
	shortQueue   = proxy{
		"haproxy", "abortonclose, queue timeout 1s", abortOnClose.balance + "\n  timeout queue 1s", false,
	}
	nginxHash       = proxy{"nginx", "hash", "hash $http_x_customer consistent;", false}
	boundedHashText = "balance hdr(" + standin.CustomerHeader + ")\n  hash-type consistent sdbm avalanche\n" +
		"  hash-balance-factor %d"
)

// boundedHash is consistent hashing by customer that gives no replica more than percent of the mean load.
func boundedHash(percent int) proxy {
	return proxy{"haproxy", fmt.Sprintf("hash %d, priorities", percent), fmt.Sprintf(boundedHashText, percent), true}
}

// replica is an instance of the application behind a proxy.
type replica struct {
	address string
	speed   float64
}

// command returns the content of a configuration file, and the arguments that run the proxy with it in the foreground.
// dir is for the proxy's other files.
func (p *proxy) command(file, dir, listen string, replicas []replica, routes []trafficRoute) (string, []string) {
	if p.program == "nginx" {
		return p.nginx(dir, listen, replicas), []string{"-e", "stderr", "-p", dir, "-c", file}
	}
	return p.haproxy(listen, replicas, routes), []string{"-db", "-f", file}
}

func (p *proxy) haproxy(listen string, replicas []replica, routes []trafficRoute) string {
	var b strings.Builder
	fmt.Fprintf(&b, `global
  maxconn 2000
  nbthread 1
defaults
  mode http
  http-reuse always
  timeout connect 5s
  timeout client 2m
  timeout server 2m
  timeout queue 2m
listen app
  bind %s
  %s
`, listen, p.balance)
	if p.priorities {
		byTime := func(a, b trafficRoute) int { return cmp.Compare(a.ms, b.ms) }
		for class, r := range slices.SortedFunc(slices.Values(routes), byTime) {
			fmt.Fprintf(&b, "  http-request set-priority-class int(%d) if { path_end %s }\n", class, r.path)
		}
	}
	for i, r := range replicas {
		fmt.Fprintf(&b, "  server s%d %s maxconn %d weight %.0f\n", i, r.address, replicaWorkers, 20*r.speed)
	}
	return b.String()
}

func (p *proxy) nginx(dir, listen string, replicas []replica) string {
	var temp, servers strings.Builder
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		fmt.Fprintf(&temp, "  %s_temp_path %q;\n", kind, dir)
	}
	for _, r := range replicas {
		fmt.Fprintf(&servers, "    server %s weight=%.0f;\n", r.address, 2*r.speed)
	}
	return fmt.Sprintf(`daemon off;
master_process off;
pid %q;
error_log stderr;
events { worker_connections 2000; }
http {
  access_log off;
  keepalive_requests 1000000;
%s  upstream app {
    %s
%s    keepalive 128;
    keepalive_requests 1000000;
  }
  server {
    listen %s;
    location / { proxy_pass http://app; proxy_http_version 1.1; proxy_set_header Connection ""; }
  }
}
`, dir+"/pid", &temp, p.balance, &servers, listen)
}
