package kubetest

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/etcdtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// startTimeout limits the wait for the API server.
const startTimeout = 3 * time.Minute

// ControlPlane is a Kubernetes cluster without nodes and without a scheduler. It is safe for concurrent use.
type ControlPlane struct {
	// Dir is the working directory of scripts and daemons. It has the administrator's kubeconfig, the API server's
	// certificate api.pem, which is also its client certificate for kubelets, and a link to the repository's deploy.
	Dir string

	t          testing.TB
	url, token string
	http       *http.Client
}

// Start runs etcd, the controller manager, and an API server on an IP address and port, until the test completes.
// apiServer is the name of a Program.
func Start(t testing.TB, address, apiServer string, flags ...string) *ControlPlane {
	t.Helper()
	ip, port, err := net.SplitHostPort(address)
	must(t, err)
	c := &ControlPlane{Dir: t.TempDir(), t: t, url: "https://" + address, token: rand.Text()}
	must(t, os.Symlink(repository("deploy"), filepath.Join(c.Dir, "deploy")))
	c.Must(`openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=kubernetes -addext subjectAltName=IP:` + ip + ` \
			-keyout api.key -out api.pem
		echo ` + c.token + `,admin,admin,system:masters >tokens.csv
		kubectl config set-cluster test --server ` + c.url + ` --certificate-authority api.pem --embed-certs
		kubectl config set-credentials admin --token ` + c.token + `
		kubectl config set-context test --cluster test --user admin
		kubectl config use-context test`)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.Must("cat api.pem")))
	c.http = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	c.Daemon(apiServer, append(flags, "--etcd-servers="+etcdtest.Start(t), "--bind-address="+ip, "--secure-port="+port,
		"--advertise-address="+ip, "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16",
		"--tls-cert-file=api.pem", "--tls-private-key-file=api.key", "--token-auth-file=tokens.csv",
		"--kubelet-client-certificate=api.pem", "--kubelet-client-key=api.key", "--service-account-issuer=test",
		"--service-account-key-file=api.pem", "--service-account-signing-key-file=api.key", "--allow-privileged",
	)...)
	c.awaitReady()
	c.Daemon("kube-controller-manager", "--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0",
		"--controllers=deployment,replicaset,statefulset,endpointslice,serviceaccount,disruption,persistentvolume-binder")
	return c
}

func (c *ControlPlane) awaitReady() {
	poller := polltest.Poller{Timeout: startTimeout, Interval: 250 * time.Millisecond}
	err := poller.Wait("the API server", func() error { return c.Do(http.MethodGet, "/readyz", nil, nil) })
	if err != nil {
		c.t.Fatalf("%v\n%s", err, c.Must("tail *.log"))
	}
}

// Daemon runs a Program until the test completes, or until stop is called. Its output is in NAME.log.
func (c *ControlPlane) Daemon(name string, args ...string) (stop func()) {
	log, err := os.Create(filepath.Join(c.Dir, name+".log"))
	must(c.t, err)
	cmd := c.command(Program(name), args...)
	cmd.Stdout, cmd.Stderr = log, log
	must(c.t, cmd.Start())
	stop = func() {
		_ = cmd.Process.Kill()
		_, _ = cmd.Wait(), log.Close()
	}
	c.t.Cleanup(stop)
	return stop
}

func (c *ControlPlane) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.SysProcAttr = c.Dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(c.Dir, "kubeconfig"), "HOME="+c.Dir,
		"PATH="+Program("")+":"+os.Getenv("PATH"), "IMAGE="+Image, "NO_PROXY=*", "no_proxy=*")
	return cmd
}

// Run runs a Bash script in which the guide's commands work, and returns its standard output. The script exits at the
// first failing command.
func (c *ControlPlane) Run(stdin, script string) (string, error) {
	cmd := c.command("bash", "-eo", "pipefail", "-c", script)
	var stderr strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("$ %s\n%s%s%w", script, out, &stderr, err)
	}
	return string(out), err
}

// Must is like Run without input, and fails the test if the script fails.
func (c *ControlPlane) Must(script string) string {
	c.t.Helper()
	out, err := c.Run("", script)
	must(c.t, err)
	return out
}

// Do sends a request to the API server. in and out may be nil.
func (c *ControlPlane) Do(method, path string, in, out any) error {
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return err
		}
	}
	req, err := http.NewRequest(method, c.url+path, &body)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	if req.Header.Set("Content-Type", "application/json"); method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s: %s (%v)", method, path, resp.Status, b, err)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(b, out)
}
