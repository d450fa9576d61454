//go:build compat

// Package kubernetes tests the Helm chart with a real API server, controller manager, Helm, kubectl and runc. The
// tests replace the kubelet, the scheduler, cluster DNS and kube-proxy. They need root, and run in their own network
// and mount namespaces.
package kubernetes

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/kubetest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// poller keeps the load on the API server low.
var poller = polltest.Poller{Interval: 250 * time.Millisecond}

const (
	chart = "../../deploy/helm/rubato"
	// hostIP is the address of the bridge, of cluster DNS and of the API server.
	hostIP     = "10.88.0.1"
	apiAddress = hostIP + ":6443"
	// insideVariable is set in the namespaces.
	insideVariable = "RUBATO_KUBERNETES_INSIDE"
)

type object = map[string]any

func TestMain(m *testing.M) {
	if os.Getenv(insideVariable) != "" {
		os.Exit(m.Run())
	}
	if err := prepareAndEnter(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// prepareAndEnter does what needs the network, and then runs the tests again without it.
func prepareAndEnter() error {
	if err := kubetest.Install(); err != nil {
		return err
	}
	const build = `[ -x "$0" ] || ./apiserver.sh 1.35.4 "$0"`
	if _, err := run("", "sh", "-c", build, kubetest.Program("kube-apiserver-1.35")); err != nil {
		return err
	}
	tests := exec.Command("sh", append([]string{"-ec", `
		ip link set lo up
		ip link add pods type bridge
		ip address add ` + hostIP + `/16 dev pods
		ip link set pods up
		echo "$RESOLV" >../../.cache/compat/kubernetes/resolv.conf
		mount --bind ../../.cache/compat/kubernetes/resolv.conf /etc/resolv.conf
		exec "$0" "$@"`}, os.Args...)...)
	tests.Env = append(os.Environ(), insideVariable+"=1", "PATH="+kubetest.Program("")+":"+os.Getenv("PATH"),
		"RESOLV="+resolvConf("default"), "NO_PROXY=*", "no_proxy=*")
	tests.Stdout, tests.Stderr = os.Stdout, os.Stderr
	tests.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	return tests.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run runs a program, and returns its output.
func run(stdin, name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	var stderr strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s%s", name, strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), err
}
