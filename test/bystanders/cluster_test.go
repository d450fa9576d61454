//go:build bystanders

package bystanders

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// stopTimeout is how long a cluster may take to shut down before it is killed.
const stopTimeout = 20 * time.Second

// cluster is one zone of one build. Tests use only its command line and HTTP API, which other builds have too.
type cluster struct {
	t              *testing.T
	program, dir   string
	url, token, ca string
	http           *http.Client
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// up starts a zone. Slots and memory are those of each node.
func (c *cluster) up(nodes, slots, memoryMB int) {
	address, err := freeport.Address()
	must(c.t, err)
	c.url = "http://" + address
	c.start(nodes, nil, "up", "--zones=1", "--schedulers=1", "--listen", address,
		fmt.Sprint("--nodes=", nodes), fmt.Sprint("--slots=", slots), fmt.Sprint("--memory-mb=", memoryMB))
}

// upWithGPU starts a machine that declares a GPU and has one slot, as in docs/guides/nodes.md.
func (c *cluster) upWithGPU() {
	host := fmt.Sprintf("127.%d.%d.1", 1+rand.IntN(250), rand.IntN(250)) // it uses the default ports
	c.url = "https://" + net.JoinHostPort(host, "7070")
	c.run("init", "gpu="+host)
	env := exec.Command("bash", "-c", `. rubato-cluster/client.env && printf '%s\n%s' "$RUBATO_TOKEN" "$RUBATO_CA"`)
	env.Dir = c.dir
	out, err := env.Output()
	must(c.t, err)
	c.token, c.ca, _ = strings.Cut(string(out), "\n")
	pem, err := os.ReadFile(c.ca)
	must(c.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	c.start(1, roots, "site", "-c", "rubato-cluster/gpu/site.yaml", "--slots=1", "--memory_mb=4096",
		"--node.node.node.accelerator=gpu-a100")
}

// start runs the daemons until the test is over.
func (c *cluster) start(nodes int, roots *x509.CertPool, args ...string) {
	var log bytes.Buffer
	cmd := c.command(args...)
	cmd.Env = append(cmd.Env, clustertest.SiteEnv()...)
	cmd.Stderr = &log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = stopTimeout
	must(c.t, cmd.Start())
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 100}
	c.http = &http.Client{Transport: transport, Timeout: polltest.Timeout}
	c.t.Cleanup(func() {
		transport.CloseIdleConnections()
		_ = cmd.Wait() // it reports the cancellation
		if c.t.Failed() {
			c.t.Logf("the end of the log:\n%s", log.Bytes()[max(log.Len()-2000, 0):])
		}
	})
	gateway, err := client.New([]string{c.url}, client.WithHTTPClient(c.http), client.WithToken(c.token))
	must(c.t, err)
	clustertest.AwaitReady(c.t, nodes, gateway)
}

// command ignores the developer's own settings, which may name another cluster.
func (c *cluster) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(c.t.Context(), c.program, args...)
	cmd.Dir = c.dir
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(v string) bool { return strings.HasPrefix(v, "RUBATO_") })
	cmd.Env = append(cmd.Env, "RUBATO_SERVER="+c.url, "RUBATO_TOKEN="+c.token, "RUBATO_CA="+c.ca)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func (c *cluster) run(args ...string) []byte {
	c.t.Helper()
	out, err := c.command(args...).CombinedOutput()
	if err != nil {
		c.t.Fatalf("rubato %v: %v\n%s", args, err, out)
	}
	return out
}

// deploy deploys a function of testdata/app/app.py. Its flags override the defaults.
func (c *cluster) deploy(name, entry string, flags ...string) {
	c.t.Helper()
	app, err := filepath.Abs("testdata/app")
	must(c.t, err)
	c.run(append([]string{"deploy", name, app, "--handler=app." + entry, "--memory=128"}, flags...)...)
}
