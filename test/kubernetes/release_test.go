//go:build compat

package kubernetes

import (
	"bufio"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/testkit/kubetest"
)

const hubURL = "https://rubato.rubato.svc:7070"

// release is the chart, installed as the guide says.
type release struct {
	*kubelet
	client *client.Client
}

func install(t *testing.T, values string) *release {
	t.Helper()
	c := kubetest.Start(t, apiAddress, "kube-apiserver")
	r := &release{kubelet: startKubelet(t, c)}
	r.serveDNS()
	here, err := os.Getwd()
	must(t, err)
	c.Must(fmt.Sprintf("ln -s %q/testdata .", here))
	must(t, os.WriteFile(filepath.Join(c.Dir, "values.yaml"), []byte(values), 0o600))
	c.Must(kubetest.Guide(t, "rubato init kubernetes --create-namespace"))
	c.Must("kubectl -n rubato rollout status statefulset/rubato-server --timeout 90s")
	if values != "" {
		r.upgrade()
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.Must("cat rubato-cluster/admin/ca.pem")))
	r.client, err = client.New([]string{hubURL}, client.WithRootCAs(roots),
		client.WithToken(c.Must(`. rubato-cluster/client.env; printf %s "$RUBATO_TOKEN"`)))
	must(t, err)
	return r
}

func (r *release) upgrade(flags ...string) {
	r.t.Helper()
	r.Must(kubetest.Guide(r.t, "-f values.yaml") + " --timeout 90s " + strings.Join(flags, " "))
}

// rubato runs a command line against the hub's Service.
func (r *release) rubato(args string) (string, error) {
	return r.Run("", ". rubato-cluster/client.env; export RUBATO_SERVER="+hubURL+"; rubato "+args)
}

func (r *release) must(args string) string {
	r.t.Helper()
	out, err := r.rubato(args)
	must(r.t, err)
	return out
}

// awaitNodes waits until a zone has exactly n live nodes, and returns them.
func (r *release) awaitNodes(zone string, n int) (live []zoneview.Node) {
	r.t.Helper()
	poller.NoError(r.t, fmt.Sprint(n, " nodes"), func() error {
		var all []zoneview.Node
		err := r.client.Look(r.t.Context(), "nodes?zone="+zone, &all)
		live = nil
		for _, node := range all {
			if node.Live {
				live = append(live, node)
			}
		}
		if len(live) != n {
			return fmt.Errorf("%d are live (%v)", len(live), err)
		}
		return nil
	})
	return live
}

// load calls a function until stop, without retries or idempotency keys. Any failed call fails the test.
func (r *release) load() (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			calls, slowest := 0, time.Duration(0)
			for range tasks.Poll(ctx, 100*time.Millisecond) {
				began := time.Now()
				resp, err := r.client.Request(context.WithoutCancel(ctx), &client.Request{
					Function: "hello", Method: http.MethodPost, Target: "/",
				})
				if err == nil {
					body, _ := io.ReadAll(resp.Body)
					if err = resp.Body.Close(); resp.StatusCode != http.StatusOK {
						err = fmt.Errorf("%s: %s", resp.Status, body)
					}
				}
				if calls, slowest = calls+1, max(slowest, time.Since(began)); err != nil {
					r.t.Errorf("a call at %s failed: %v", began.Format(time.TimeOnly), err)
					return
				}
			}
			r.t.Logf("%d calls, the slowest in %v", calls, slowest.Round(time.Millisecond))
		})
	}
	stop = func() { cancel(); all.Wait() }
	r.t.Cleanup(stop)
	return stop
}

func TestCompatReleaseSurvivesChanges(t *testing.T) {
	r := install(t, "")
	for _, n := range r.awaitNodes("main", 2) {
		if n.Slots != 2 || n.MemMB != 3072 || n.Class != "default" || !strings.HasPrefix(n.Name, "rubato-node-default-") {
			t.Errorf("a node does not fit its pod: %+v", n)
		}
	}
	r.must("deploy hello testdata/hello/")
	stop := r.load()

	before, _ := r.ips.Load("rubato-server-0")
	r.Must(`kubectl -n rubato rollout restart statefulset/rubato-server
		kubectl -n rubato rollout status statefulset/rubato-server --timeout 4m`)
	restarted, _ := r.ips.Load("rubato-server-0")
	if restarted == before {
		t.Error("the server has kept its address")
	}
	values := kubetest.Guide(t, "default: {replicas: 4}")
	must(t, os.WriteFile(filepath.Join(r.Dir, "values.yaml"), []byte(values), 0o600))
	r.upgrade("--set pools.gpu=null,gateways.replicas=1")
	r.awaitNodes("main", 4)
	r.upgrade("--set pools.gpu=null,pools.default.replicas=1")
	last := r.awaitNodes("main", 1)[0].Name
	stop()
	if scaled, _ := r.ips.Load("rubato-server-0"); scaled != restarted {
		t.Error("scaling has restarted the servers: the guide's values differ from those of its installation")
	}

	r.kill(last)
	poller.NoError(t, "doctor accepts a replaced pod", func() error {
		out, err := r.rubato("doctor")
		if !strings.Contains(out, "has left its pool") || strings.Contains(out, "PROBLEM") {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	r.awaitNodes("main", 1)
	r.openStreamDelaysNoShutdown()
	r.allServersReturnAtNewAddresses()
}

// All servers restart at once, as after an outage of the Kubernetes cluster. Each must become ready again, with the
// default timeouts.
func (r *release) allServersReturnAtNewAddresses() {
	// If a pod is replaced while kubectl deletes it, kubectl waits in vain for the end of its successor.
	r.Must("kubectl -n rubato rollout status statefulset/rubato-server --timeout 2m")
	r.Must("kubectl -n rubato delete pods -l app.kubernetes.io/component=server --timeout 90s")
	r.Must("kubectl -n rubato wait --for create --timeout 90s pod/rubato-server-{0,1,2}")
	r.Must("kubectl -n rubato wait --for condition=Ready --timeout 2m pod/rubato-server-{0,1,2}")
	r.awaitNodes("main", 1)
	r.must("invoke hello {}")
}

// A node and a gateway with an open stream are unready at once, and exit within their grace period.
func (r *release) openStreamDelaysNoShutdown() {
	r.must(`deploy web testdata/web/ --command "node server.mjs" --network host`)
	resp, err := r.client.Request(r.t.Context(), &client.Request{Function: "web", Method: "GET", Target: "/events"})
	must(r.t, err)
	defer func() { _ = resp.Body.Close() }()
	if line, err := bufio.NewReader(resp.Body).ReadString('\n'); line != "data: tick\n" {
		r.t.Fatalf("%q, %v", line, err)
	}
	ip, _ := r.ips.Load(resp.Header.Get("X-Node"))
	r.Must("kubectl -n rubato delete pods --all --wait=false")
	poller.NoError(r.t, "unready while it drains", func() error {
		_, err := r.Run("", fmt.Sprintf("curl -s %s:7060/readyz | grep 'shutting down'", ip))
		return err
	})
	r.Must("kubectl -n rubato wait --for=delete --timeout 90s pod/" + resp.Header.Get("X-Node"))
	poller.NoError(r.t, "all pods are back, with their data", func() error {
		_, err := r.rubato("invoke hello {}")
		return err
	})
}

func TestCompatProfilesAndEdgeSite(t *testing.T) {
	r := install(t, `
poolDefaults: {profile: landlock}
pools:
  default: {replicas: 1, tags: [landlock]}
  userns: {profile: userNamespaces, tags: [userns]}
  root: {profile: privileged, tags: [root], accelerator: gpu-a100}`)
	r.awaitNodes("main", 3)
	for tag, want := range map[string]struct{ isolation, interfaces, network string }{
		"landlock": {"landlock", `["eth0","lo"]`, "host"},
		"userns":   {"namespaces", `["lo"]`, "outbound"},
		"root":     {"users", `["lo"]`, "outbound"},
	} {
		r.must(fmt.Sprintf("deploy %s testdata/hello/ --tag %[1]s --isolation %s", tag, want.isolation))
		got := strings.Join(strings.Fields(r.must("invoke "+tag+" {}")), "")
		if got != `{"reads_key":false,"interfaces":`+want.interfaces+"}" {
			t.Errorf("%s: %s", tag, got)
		}
		r.must(fmt.Sprintf(`deploy web-%s testdata/web/ --command "node server.mjs" --tag %[1]s --network %s`, tag,
			want.network))
		if tag != "landlock" {
			r.must(fmt.Sprintf(`deploy image-%s --image %q --command "python3 -m http.server 8000" --port 8000 --tag %[1]s`,
				tag, kubetest.ImageFile()))
		}
	}
	r.must("deploy --example upper --accelerator gpu")
	r.must("invoke upper hello")
	ip, _ := r.ips.Load("rubato-server-0")
	r.Must(fmt.Sprintf(`curl -sf %s:7060/metrics >metrics; grep -q '^rubato_zone_leader{daemon="scheduler"' metrics`, ip))

	r.Must("kubectl config set-context shop --cluster test --user admin")
	r.Must(strings.ReplaceAll(kubetest.Guide(t, "sites.enabled"), "hub.example.com", "rubato-sites.rubato.svc") +
		"\nkubectl -n rubato rollout status statefulset/rubato-server")
	r.Must(kubetest.Guide(t, "--site shop"))
	r.awaitNodes("shop", 2)
	r.must("deploy hello testdata/hello/ --anywhere")
	poller.NoError(t, "a call at the site", func() error {
		out, err := r.rubato("invoke hello {} -v --server https://rubato-shop.rubato.svc:7070 2>&1")
		if !strings.Contains(out, "rubato-shop-node-default-") {
			return errors.Join(err, errors.New(out))
		}
		return err
	})
}
