//go:build compat

// Package vm tests the Debian package on a stock Debian 13 with systemd, cgroup v2 and AppArmor, and the Helm chart on
// a real kubelet. Each test boots a new virtual machine, and follows the guides as a new user would. The machine is
// emulated and slow, so the tests run one at a time and need an idle host. "make vm-test" runs them.
package vm

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/doctest"
	"github.com/rubato-faas/rubato/internal/testkit/vmtest"
)

// currentPackage builds the package of this checkout, once.
var currentPackage = sync.OnceValues(func() (string, error) {
	build := exec.Command("make", "package", "ARCHES=amd64", "KINDS=deb", "BIN=bin/vm", "VERSION=1.0.0")
	build.Dir = "../.."
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%v: %w\n%s", build, err, out)
	}
	return filepath.Join(build.Dir, "bin/vm/package/rubato_1.0.0_amd64.deb"), nil
})

// machine is a virtual machine, as one of its users sees it.
type machine struct {
	*vmtest.Machine
	user string
	// env is run before each command.
	env string
	// api reaches the gateway from the host. It is faster than the command line in the machine.
	api *client.Client
}

// boot starts a new machine with a function in /srv/probe.
func boot(t *testing.T) *machine {
	t.Helper()
	m := &machine{Machine: vmtest.Start(t, 4096), user: vmtest.User}
	m.Put(t, "testdata/probe.py", "/srv/probe/app.py")
	m.Put(t, "testdata/image.sh", "/srv/image.sh")
	return m
}

// installed starts a new machine, and installs the package of this checkout.
func installed(t *testing.T) *machine {
	t.Helper()
	deb, err := currentPackage()
	check(t, err)
	m := boot(t)
	m.install(t, deb)
	return m
}

func (m *machine) install(t *testing.T, deb string) {
	t.Helper()
	m.Put(t, deb, "/srv/rubato.deb")
	m.sh(t, "sudo apt-get install -y /srv/rubato.deb")
}

// sh runs a script that must succeed. Its output must match all patterns.
func (m *machine) sh(t *testing.T, script string, patterns ...string) string {
	t.Helper()
	out := m.Must(t, m.user, m.env+"\n"+script)
	match(t, script, out, patterns...)
	return out
}

// fails runs a script that must fail. Its output must match all patterns.
func (m *machine) fails(t *testing.T, script string, patterns ...string) {
	t.Helper()
	out, err := m.Run(m.user, m.env+"\n"+script)
	if err == nil {
		t.Errorf("%s: succeeded:\n%s", script, out)
	}
	match(t, script, out, patterns...)
}

// await retries a script until it succeeds.
func (m *machine) await(t *testing.T, script string) {
	t.Helper()
	vmtest.Poller.NoError(t, "a command", func() error {
		_, err := m.Run(m.user, m.env+"\n"+script)
		return err
	})
}

// connect sets api for a gateway on port 7070. With a CA certificate, it uses HTTPS.
func (m *machine) connect(t *testing.T, token, ca string) {
	t.Helper()
	// A connection would not survive a reboot.
	transport, scheme := &http.Transport{DialContext: m.Dial, DisableKeepAlives: true}, "http"
	if ca != "" {
		transport.TLSClientConfig, scheme = &tls.Config{RootCAs: x509.NewCertPool()}, "https"
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(ca))
	}
	var err error
	m.api, err = client.New([]string{scheme + "://127.0.0.1:7070"}, client.WithToken(token),
		client.WithHTTPClient(&http.Client{Transport: transport, Timeout: vmtest.Timeout}))
	check(t, err)
}

// args are the arguments of an action of testdata/probe.py.
type args map[string]any

func event(action string, arguments args) []byte {
	all := args{"do": action}
	maps.Copy(all, arguments)
	payload, _ := json.Marshal(all)
	return payload
}

// call calls a function that has the code of testdata/probe.py. It returns the result or the error, as text.
func (m *machine) call(t *testing.T, function, action string, arguments args) string {
	result, err := m.api.Invoke(t.Context(), client.Invocation{Function: function, Payload: event(action, arguments)})
	if err != nil {
		return "error: " + err.Error()
	}
	return string(result.Body)
}

// expect is like call, and checks the result.
func (m *machine) expect(t *testing.T, function, action string, arguments args, pattern string) {
	t.Helper()
	match(t, fmt.Sprint(function, " ", action, " ", arguments), m.call(t, function, action, arguments), pattern)
}

// awaitCalls waits until the function "probe" can be called.
func (m *machine) awaitCalls(t *testing.T) {
	t.Helper()
	vmtest.Poller.NoError(t, "a call", func() error {
		if got := m.call(t, "probe", "echo", args{"text": "ready"}); got != `"ready"` {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
}

// imageRuns deploys and calls a container image.
func (m *machine) imageRuns(t *testing.T) {
	t.Helper()
	m.sh(t, "sh /srv/image.sh; rubato deploy pages --image image.tar")
	response, err := m.api.Do(t.Context(), http.MethodGet, "/function/pages/", nil, nil)
	check(t, err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	check(t, err)
	match(t, "the image's page", string(page), "^from an image$")
}

// block returns the commands of a page in docs; doctest.Blocks explains the name.
func block(t *testing.T, page, name string) string {
	t.Helper()
	script := doctest.Blocks(t, "../../docs/"+page)[name]
	if script == "" {
		t.Fatalf("docs/%s has no block %s", page, name)
	}
	return script
}

func match(t *testing.T, what, text string, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(text) {
			t.Errorf("%s: want /%s/, got:\n%s", strings.TrimSpace(what), pattern, text)
		}
	}
}

func matchNot(t *testing.T, what, text, pattern string) {
	t.Helper()
	if found := regexp.MustCompile("(?m)^.*("+pattern+").*$").FindAllString(text, 10); found != nil {
		t.Errorf("%s: want no /%s/, got:\n%s", what, pattern, strings.Join(found, "\n"))
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
