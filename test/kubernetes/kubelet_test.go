//go:build compat

package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/testkit/kubetest"
)

type metadata struct {
	Name, Namespace, UID, DeletionTimestamp string
	Labels                                  map[string]string
}

type pod struct {
	Metadata metadata
	Spec     podSpec
}

func (p *pod) path() string {
	return "/api/v1/namespaces/" + p.Metadata.Namespace + "/pods/" + p.Metadata.Name
}

// kubelet runs each pod's first container with runc, probes it and reports its status. It restarts nothing: a container
// that exits by itself, fails its liveness probe or outlasts its grace period fails the test.
type kubelet struct {
	*kubetest.ControlPlane
	t      *testing.T
	root   string // for the image, volumes and runc's state
	config v1.Config
	// ips has the latest address of each pod, by name. killed has the names of pods whose death the test has caused.
	ips, killed sync.Map
}

// podSerial numbers the pods of all tests, since the kernel removes a pod's network devices only some time after it.
var podSerial atomic.Int32

func startKubelet(t *testing.T, c *kubetest.ControlPlane) *kubelet {
	root, err := os.MkdirTemp("", "kubelet") // t.TempDir is closed to the users of containers
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	k := &kubelet{ControlPlane: c, t: t, root: root}
	file := kubetest.ImageFile()
	image, err := tarball.ImageFromPath(file, nil)
	must(t, err)
	config, err := image.ConfigFile()
	must(t, err)
	manifest, err := image.Manifest()
	must(t, err)
	k.config = config.Config
	c.Must(fmt.Sprintf("chmod 755 %q; cd %[1]q; mkdir -p image/{proc,sys,dev,etc}; touch image/etc/{hosts,resolv.conf}",
		root))
	for _, layer := range manifest.Layers {
		c.Must(fmt.Sprintf("tar -xOf %q %s.tar.gz | tar -xzC %q/image", file, layer.Digest.Hex, root))
	}
	must(t, c.Do(http.MethodPost, "/api/v1/nodes", object{"metadata": object{"name": "host"}}, nil))

	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	all.Go(func() {
		deleted := map[string]context.CancelFunc{}
		for range tasks.Poll(t.Context(), 250*time.Millisecond) {
			var list struct{ Items []pod }
			if c.Do(http.MethodGet, "/api/v1/pods", nil, &list) != nil {
				continue
			}
			for _, p := range list.Items {
				if deleted[p.Metadata.UID] == nil {
					wanted, cancel := context.WithCancel(context.Background())
					deleted[p.Metadata.UID] = cancel
					all.Go(func() {
						if err := k.runPod(wanted, &p); err != nil && t.Context().Err() == nil {
							t.Errorf("pod %s: %v", p.Metadata.Name, err)
						}
					})
				}
				if p.Metadata.DeletionTimestamp != "" {
					deleted[p.Metadata.UID]()
				}
			}
		}
	})
	return k
}

// runPod runs a pod, under a new address, until wanted is done or the test ends.
func (k *kubelet) runPod(wanted context.Context, p *pod) error {
	binding := object{"metadata": object{"name": p.Metadata.Name}, "target": object{"name": "host"}}
	if err := k.Do(http.MethodPost, p.path()+"/binding", binding, nil); err != nil {
		return err
	}
	c, err := k.start(p, int(podSerial.Add(1)))
	defer c.remove()
	if err != nil {
		return err
	}
	k.ips.Store(p.Metadata.Name, c.ip)
	probing, stop := context.WithCancel(k.t.Context())
	var probes sync.WaitGroup
	defer probes.Wait()
	defer stop()
	probes.Go(func() { k.probe(probing, c, p) })
	select {
	case <-k.t.Context().Done():
		return nil
	case err := <-c.exited:
		if _, killed := k.killed.Load(p.Metadata.Name); !killed {
			return fmt.Errorf("exited: %w\n%s", err, c.log())
		}
	case <-wanted.Done():
		began := time.Now()
		if err := c.signal("TERM"); err != nil {
			return err
		}
		select {
		case <-k.t.Context().Done():
			return nil
		case err := <-c.exited:
			k.t.Logf("%s stopped in %v", p.Metadata.Name, time.Since(began).Round(100*time.Millisecond))
			if err != nil {
				return fmt.Errorf("stopped: %w\n%s", err, c.log())
			}
		case <-time.After(time.Duration(p.Spec.TerminationGracePeriodSeconds) * time.Second):
			return fmt.Errorf("still runs after its grace period")
		}
	}
	return k.Do(http.MethodDelete, p.path()+"?gracePeriodSeconds=0", nil, nil)
}

// probe reports a pod's readiness, checks its liveness, and updates its Secret.
func (k *kubelet) probe(ctx context.Context, c *container, p *pod) {
	spec := &p.Spec.Containers[0]
	get := func(probe *probe) bool {
		client := http.Client{
			Timeout: time.Duration(probe.TimeoutSeconds) * time.Second, Transport: &http.Transport{DisableKeepAlives: true},
		}
		resp, err := client.Get(fmt.Sprintf("http://%s:%d%s", c.ip, spec.port(probe.HTTPGet.Port), probe.HTTPGet.Path))
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	}
	reported, unready, dead := "", spec.ReadinessProbe.FailureThreshold, 0
	period := time.Duration(spec.ReadinessProbe.PeriodSeconds) * time.Second
	for range tasks.Poll(ctx, period) {
		_ = c.syncSecret() // the next period retries
		if dead++; get(&spec.LivenessProbe) {
			dead = 0
		} else if dead == spec.LivenessProbe.FailureThreshold {
			k.t.Errorf("%s has failed its liveness probe", p.Metadata.Name)
		}
		if unready++; get(&spec.ReadinessProbe) {
			unready = 0
		}
		ready := map[bool]string{true: "True", false: "False"}[unready < spec.ReadinessProbe.FailureThreshold]
		if ready != reported && k.Do(http.MethodPatch, p.path()+"/status", object{"status": object{
			"phase": "Running", "podIP": c.ip, "podIPs": []object{{"ip": c.ip}},
			"conditions": []object{{"type": "Ready", "status": ready, "lastTransitionTime": time.Now().Format(time.RFC3339)}},
		}}, nil) == nil {
			reported = ready
		}
	}
}

// kill ends a pod as the loss of its host would. Its replacement has another name.
func (k *kubelet) kill(name string) {
	k.killed.Store(name, true)
	ip, _ := k.ips.Load(name)
	must(k.t, (&container{k: k, id: containerID(ip.(string))}).signal("KILL"))
}

func containerID(ip string) string {
	return fmt.Sprint(os.Getpid(), "-", strings.ReplaceAll(ip, ".", "-"))
}
