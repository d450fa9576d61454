//go:build compat

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/rubato-faas/rubato/internal/testkit/doctest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

const httpsGuide = "../../docs/guides/https.md"

// The guide's files and commands work with a real Caddy and its internal CA, on loopback.
func TestCompatCaddyGuide(t *testing.T) {
	t.Parallel()
	g := newCaddyGuide(t)
	g.startMachine()
	g.startCaddy()
	blocks := doctest.Blocks(t, httpsGuide)
	g.want(blocks["set-up-1"], `"Host":"shop.fn.example.com"`, `"Host":"shop.example.org"`)
	g.want(blocks["keep-the-api-private-1"], `"Target":"/metrics"`)
	g.want(blocks["which-names-get-certificates-1"], "204 No Content")

	// Other hosts and paths lead neither to the API nor to a private function.
	g.want("rubato deploy private ./shop --command ./server")
	g.want("curl https://shop.example.org/v1/functions", `"Target":"/v1/functions"`)
	for _, host := range []string{"127.0.0.1", g.machine, "private.fn.example.com"} {
		g.want("curl -i -H 'Host: "+host+"' https://shop.example.org/metrics", " 421")
	}
	for _, host := range []string{"private.fn.example.com", "missing.fn.example.com", "other.example.org"} {
		g.want("curl https://"+host+"/ || echo status $?", "status 35") // the handshake has failed
	}
	issued, _ := filepath.Glob(g.path("data/caddy/certificates/*/*"))
	for i := range issued {
		issued[i] = filepath.Base(issued[i])
	}
	if !slices.Equal(issued, []string{"shop.example.org", "shop.fn.example.com"}) {
		t.Errorf("Caddy has certificates for %v", issued)
	}

	g.want("curl --interface 127.0.0.77 -H 'X-Forwarded-For: 192.0.2.1' -H 'X-Forwarded-Proto: ftp' "+
		`-H 'X-Forwarded-Host: other' https://shop.example.org/ | tr -d '\\"'`, "X-Rubato-Remote-Addr:[127.0.0.77]",
		"X-Forwarded-For:[127.0.0.77, 127.0.0.1]", "X-Forwarded-Proto:[https]", "X-Forwarded-Host:[shop.example.org]")
	seen, failure := g.shell("curl -H 'CF-Connecting-IP: forged' -H 'cf-access-other: forged' -H 'X-Real-IP: forged' " +
		"-H 'X-MS-CLIENT-PRINCIPAL-ID: forged' -H 'x-ms-client_principal: forged' -H 'X_MS_TOKEN_AAD: forged' " +
		"-H 'True-Client-IP: forged' -H 'CF-Access-Token: {system.os}' https://shop.example.org/")
	onlyToken := strings.Count(seen, "Cf-") == 1 && strings.Count(seen, "{system.os}") == 1
	if failure != nil || strings.Contains(seen, "forged") || !onlyToken {
		t.Errorf("want only the credential, unchanged: %s, %v", seen, failure)
	}

	v := visitor{addr: g.https, base: "https://shop.example.org", tls: g.trust()}
	testWebSocket(t, v)
	if err := v.events(t).read(5); err != nil {
		t.Error(err)
	}
	if err := v.upload(20 << 20); err != nil {
		t.Error(err)
	}
	testGRPC(t, g.https, grpc.WithAuthority("shop.example.org"), grpc.WithTransportCredentials(credentials.NewTLS(v.tls)))

	g.want("rubato deploy shop ./shop --public=false")
	g.want("curl -i https://shop.example.org/", fmt.Sprint(" ", http.StatusUnauthorized))
}

// caddyGuide is the directory in which the guide is followed.
type caddyGuide struct {
	t              *testing.T
	dir            string
	machine, https string            // the cluster's IP address, and Caddy's address
	local          *strings.Replacer // moves the guide's addresses and paths to this test's
}

func newCaddyGuide(t *testing.T) *caddyGuide {
	needtest.Programs(t, "micromamba", "curl", "bash")
	network := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250)) // where the default ports are free
	g := &caddyGuide{t: t, dir: t.TempDir(), machine: network + "1", https: freePort(t)}
	g.local = strings.NewReplacer(
		"10.0.0.1", g.machine, "10.0.0.2", network+"2", // the second gateway is down
		"10.0.0.9", "127.0.0.1", "127.0.0.1:7079", freePort(t), ":443", g.https,
		"/etc/caddy/rubato-ca.pem", g.path("rubato-cluster/admin/ca.pem"),
	)
	g.write(".curlrc", fmt.Sprintf("silent\nshow-error\nmax-time = 60\nnoproxy = *\nconnect-to = \":443:%s\"\n", g.https))
	return g
}

func (g *caddyGuide) path(name string) string { return filepath.Join(g.dir, name) }

func (g *caddyGuide) write(name, text string) {
	if err := os.WriteFile(g.path(name), []byte(text), 0o600); err != nil {
		g.t.Fatal(err)
	}
}

// files returns the guide's blocks of a language.
func (g *caddyGuide) files(language string) (blocks []string) {
	text, err := os.ReadFile(httpsGuide)
	if err != nil {
		g.t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, g.local.Replace(m[1]))
	}
	return blocks
}

func (g *caddyGuide) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = g.dir, []string{
		"PATH=" + filepath.Dir(progtest.Rubato(g.t)) + ":" + os.Getenv("PATH"), "HOME=" + g.dir,
		"XDG_DATA_HOME=" + g.path("data"),
	}
	return cmd
}

func (g *caddyGuide) shell(script string) (string, error) {
	out, err := g.command("bash", "-euc", ". rubato-cluster/client.env\n"+g.local.Replace(script)).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

// want runs a script, which must succeed and print all of parts.
func (g *caddyGuide) want(script string, parts ...string) {
	g.t.Helper()
	out, err := g.shell(script)
	if err != nil {
		g.t.Fatal(err)
	}
	for _, part := range parts {
		if !strings.Contains(out, part) {
			g.t.Errorf("%s: want %s in:\n%s", script, part, out)
		}
	}
}

func (g *caddyGuide) start(name string, args ...string) {
	p := spawn(g.t, name, g.command(name, args...))
	g.t.Cleanup(func() {
		if p.stop(); g.t.Failed() {
			g.t.Log(tail(p.log.String(), 4000))
		}
	})
}

func (g *caddyGuide) startMachine() {
	if out, err := g.command(progtest.Rubato(g.t), "init", "m1="+g.machine).CombinedOutput(); err != nil {
		g.t.Fatalf("init: %v\n%s", err, out)
	}
	g.write("settings", strings.TrimPrefix(g.files("yaml")[0], "scheduler:\n"))
	g.want("sed -i '/^scheduler:/r settings' rubato-cluster/m1/site.yaml")
	g.want("mkdir shop; cp " + webProgram(g.t) + " shop/server")
	g.start(progtest.Rubato(g.t), "site", "-c", "rubato-cluster/m1/site.yaml")
	polltest.NoError(g.t, "serving", func() error {
		_, err := g.shell("rubato nodes | grep m1")
		return err
	})
}

func (g *caddyGuide) startCaddy() {
	caddy := filepath.Join(progtest.Generated(g.t, "caddy",
		`micromamba create -qy -p "$PWD/env" -c conda-forge caddy=2.11.2`), "env/bin/caddy")
	_, plain, _ := net.SplitHostPort(freePort(g.t))
	_, secure, _ := net.SplitHostPort(g.https)
	files := g.files("caddyfile")
	options := fmt.Sprintf("{\n%sadmin off\ndefault_bind 127.0.0.1\nhttp_port %s\nhttps_port %s\n",
		files[1], plain, secure)
	g.write("Caddyfile", strings.Replace(files[0], "{\n", options, 1))
	g.requireInternalCA(caddy)
	g.start(caddy, "run")
	polltest.NoError(g.t, "asking", func() error {
		out, err := g.shell("curl http://127.0.0.1:7079")
		if err == nil && !strings.Contains(out, "want a host name") {
			err = fmt.Errorf("response %q", out)
		}
		return err
	})
	g.want("echo 'cacert = " + g.path(caddyRoot) + "' >>.curlrc")
}

// requireInternalCA stops the test if Caddy would contact a public CA, or change this machine's trust store.
func (g *caddyGuide) requireInternalCA(caddy string) {
	var config struct {
		Apps struct {
			TLS struct {
				Automation struct {
					Policies []struct{ Issuers []struct{ Module string } }
				}
			}
		}
	}
	out, err := g.command(caddy, "adapt").Output()
	if err == nil {
		err = json.Unmarshal(out, &config)
	}
	policies := config.Apps.TLS.Automation.Policies
	ok := err == nil && len(policies) > 0 && strings.Contains(string(out), `"install_trust":false`)
	for _, p := range policies {
		ok = ok && len(p.Issuers) == 1 && p.Issuers[0].Module == "internal"
	}
	if !ok {
		g.t.Fatalf("caddy adapt: want only the internal CA, and install_trust off: %v\n%s", err, out)
	}
}

const caddyRoot = "data/caddy/pki/authorities/local/root.crt"

func (g *caddyGuide) trust() *tls.Config {
	root, err := os.ReadFile(g.path(caddyRoot))
	if err != nil {
		g.t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(root)
	return &tls.Config{RootCAs: pool}
}
