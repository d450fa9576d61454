//go:build compat

package vm

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/testkit/kubetest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/vmtest"
)

// A real kubelet runs the chart's default profile, installed as the Kubernetes guide says.
func TestCompatKubernetes(t *testing.T) {
	k := kubeStart(t)
	defer k.showLogsIfFailed() // cleanups run too late: the connection to the kubelet ends with the test's context
	createSecrets, install, _ := strings.Cut(kubetest.Guide(t, "--create-namespace"), "\n")
	k.Must(createSecrets)
	k.Must(kubeSlowPings)
	k.Must(install + " -f values.yaml")
	k.awaitPods()

	k.expect("rubato deploy --example upper; rubato invoke upper hello", "HELLO")
	var nodes []zoneview.Node
	check(t, json.Unmarshal([]byte(k.expect("rubato nodes -o json")), &nodes))
	if len(nodes) != 1 || nodes[0].Slots != 2 || nodes[0].MemMB != 3072 {
		t.Errorf("the node does not fit its pod's limits of 2 CPUs and 4 GiB: %+v", nodes)
	}

	// The function shares its pod's user, cgroup and network, and reaches Services. Landlock denies the node's key.
	k.expect(`echo sesame | rubato secret set PASSWORD
		rubato deploy pod pod/ --isolation landlock --secret PASSWORD --run-timeout 5m`)
	const inspect, secret = "rubato invoke pod {} | tr -d ' \\n'", `"secret":"sesame"`
	k.expect(inspect, `"user":65532,`, `"capabilities":"0+"`, `"apparmor":"cri-containerd.apparmor.d\(enforce\)"`,
		`"cgroup":"0::/"`, `"interfaces":\["eth0","lo"\]`, `"reads_key":false`, secret)
	k.expect(`rubato invoke pod '{"allocate_mb": 300}' 2>&1 || test $? = 3`, `out of memory: used \d+ of 128 MB`)
	k.expect(`{ rubato doctor || true; } | tr -s ' \n' ' ' | grep 'not isolated from each other'`)

	const web = `rubato deploy web pod/ --command "python3 -m http.server 8000" --port 8000 --run-timeout 5m`
	// If the zone is too slow to list its nodes, the gateway accepts the function, and then any version with the same
	// needs. So a retry deletes it first.
	k.expect(`rubato delete web || true
		{ ` + web + ` || true; } 2>&1 | tee /dev/stderr | grep 'no node of .* offers that'`)
	k.expect(web + " --network host")

	// With all pods deleted at once, only the volumes have the data.
	k.expect("rubato put notes.txt values.yaml")
	k.checkNoRestarts()
	k.Must("kubectl -n rubato delete pods --all --timeout " + vmtest.Timeout.String())
	k.awaitPods()
	k.expect("rubato get notes.txt >notes.txt")
	k.Must("cmp notes.txt values.yaml")
	k.expect(inspect, secret)
	k.checkNoRestarts()
}

// kubeSlowPings changes the servers' nats.conf, as values.yaml changes the other timeouts. An emulated server can stall
// for several seconds. By default, its routes then close, and their TLS handshakes cause the next stall.
const kubeSlowPings = `
kubectl -n rubato get secret rubato-server -o 'jsonpath={.data.nats\.conf}' | base64 -d >nats.conf
echo 'ping_interval: 30s' >>nats.conf
kubectl -n rubato patch secret rubato-server -p '{"data": {"nats.conf": "'$(base64 -w0 nats.conf)'"}}'`

// kubeCluster has its control plane on the host's loopback, where it needs no emulation, and one node in a machine.
type kubeCluster struct {
	*kubetest.ControlPlane
	t *testing.T
}

func kubeStart(t *testing.T) *kubeCluster {
	needtest.Programs(t, "micromamba", "apt-get")
	check(t, kubetest.Install())
	node := vmtest.Start(t, 6144)
	api, err := freeport.Address()
	check(t, err)
	k := &kubeCluster{t: t, ControlPlane: kubetest.Start(t, api, "kube-apiserver",
		"--kubelet-preferred-address-types=Hostname", "--disable-admission-plugins=TaintNodesByCondition")}
	k.Daemon("kube-scheduler", "--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0")
	check(t, os.CopyFS(k.Dir, os.DirFS("testdata/kubernetes")))
	for i := range 3 {
		_, err := k.Run(fmt.Sprintf(kubeVolume, i), "kubectl create -f -")
		check(t, err)
	}

	// The API server and the kubelet each have the same loopback address on both sides.
	expose(t, node, api, api)
	toKubelet, err := freeport.Listen()
	check(t, err)
	kubelet := toKubelet.Addr().(*net.TCPAddr)
	forward(t, toKubelet, func() (net.Conn, error) { return node.Dial(t.Context(), "tcp", kubelet.String()) })

	// The import is slow, so it has one of the two CPUs from the start.
	node.Put(t, k.Dir+"/containerd.sh", "/opt/kube/containerd.sh")
	image, err := os.Open(kubetest.ImageFile())
	check(t, err)
	defer func() { _ = image.Close() }()
	containerd, err := node.Spawn(vmtest.Root, "bash /opt/kube/containerd.sh", image)
	check(t, err)
	for _, file := range []string{
		kubetest.Program("kubelet"), kubetest.Program("kube-proxy"), kubetest.Program("coredns"),
		k.Dir + "/kubeconfig", k.Dir + "/api.pem", k.Dir + "/kubelet.sh",
	} {
		node.Put(t, file, "/opt/kube/"+filepath.Base(file))
	}
	node.Must(t, vmtest.Root, fmt.Sprint("bash /opt/kube/kubelet.sh ", kubelet.Port))
	check(t, containerd.Wait())
	vmtest.Poller.NoError(t, "the node", func() error {
		_, err := k.Run("", "kubectl wait --for condition=Ready node/localhost")
		return err
	})
	t.Log("the node is ready")
	return k
}

// awaitPods waits until the three servers and the node are ready.
func (k *kubeCluster) awaitPods() {
	k.t.Helper()
	poller := vmtest.Poller
	poller.Interval = 10 * time.Second // kubectl competes with the emulator for the host's CPUs
	poller.NoError(k.t, "ready pods", func() error {
		out, err := k.Run("", "kubectl -n rubato get pods")
		if strings.Count(out, " 1/1 ") != 4 {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	k.t.Log("the pods are ready")
}

// showLogsIfFailed adds Kubernetes' warnings and the end of each pod's log to a failed test's output.
func (k *kubeCluster) showLogsIfFailed() {
	if !k.t.Failed() {
		return
	}
	out, err := k.Run("", `kubectl -n rubato events --types Warning
	for pod in $(kubectl -n rubato get pods -o name); do
		kubectl -n rubato logs --prefix --tail 60 --request-timeout 1m "$pod" 2>&1 || true
	done`)
	k.t.Logf("events and logs of the pods (error: %v):\n%s", err, out)
}

// checkNoRestarts fails the test if a container has crashed, run out of memory or failed its liveness probe.
func (k *kubeCluster) checkNoRestarts() {
	k.t.Helper()
	if n := k.Must("kubectl -n rubato get pods -o jsonpath={..restartCount}"); n != "0 0 0 0" {
		k.t.Errorf("restarts of containers: %s", n)
	}
}

// kubeClient connects a script to the gateways as the guide does, but on a free port.
const kubeClient = `exec 3< <(exec kubectl -n rubato port-forward --address 127.0.0.1 service/rubato :7070)
trap "kill $! || true" EXIT
read -r _ _ address _ <&3
. rubato-cluster/client.env
RUBATO_SERVER=https://localhost:${address#*:}
`

// expect runs a script with the client's environment, and matches its output. A script that fails is retried, because
// emulation causes timeouts. Wrong output and a function's error are not.
func (k *kubeCluster) expect(script string, patterns ...string) (out string) {
	k.t.Helper()
	vmtest.Poller.NoError(k.t, "a script to succeed", func() (err error) {
		out, err = k.Run("", kubeClient+script)
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 3 {
			k.t.Fatalf("a function has failed: %v", err)
		} else if err != nil {
			k.t.Logf("retrying: %v", err)
		}
		return err
	})
	match(k.t, script, out, patterns...)
	return out
}

// kubeVolume belongs to root, as a new disk does. Only fsGroup lets a server write to it.
const kubeVolume = `
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-%d}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 32Gi}
  local: {path: /srv/volume-%[1]d}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchFields: [{key: metadata.name, operator: In, values: [localhost]}]
`
