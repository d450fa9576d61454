package process_test

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// storeClient adds to tcpClient: ask sends a request with this Host, in TLS if sni is given, and returns the body.
const storeClient = tcpClient + `
import http.client, os, ssl
def open_to(address, port, sni=None, **context):
    c = http.client.HTTPConnection(address, port, timeout=30)
    c.connect()
    if sni:
        trust = ssl.create_default_context(**context)
        trust.verify_flags |= ssl.VERIFY_X509_STRICT
        c.sock = trust.wrap_socket(c.sock, server_hostname=sni)
    return c
def ask(c, host):
    c.request("GET", "/", headers={"Host": host})
    r = c.getresponse()
    body = r.read().decode()
    return body if r.status == 200 else r.status
`

// says responds with a text.
func says(text string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) })
}

// newStore returns a store whose server responds "direct", and whose handler "proxied". In TLS, the server has a
// certificate for example.com.
func newStore(t *testing.T, host string, inTLS bool) (*sandbox.Store, netip.AddrPort) {
	t.Helper()
	needs(t, api.NetworkOutbound)
	ln, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	at := ln.Addr().(*net.TCPAddr).AddrPort()
	s := &sandbox.Store{TLS: inTLS, Hosts: []string{host}, Port: at.Port(), Handler: says("proxied")}
	if at.Addr().IsLoopback() {
		s.Hosts = []string{"localhost", host}
	}
	server := &httptest.Server{Listener: ln, Config: &http.Server{Handler: says("direct"), ErrorLog: quiet}}
	t.Cleanup(server.Close)
	if !inTLS {
		server.Start()
		return s, at
	}
	server.StartTLS()
	s.CAFile = filepath.Join(t.TempDir(), "ca.pem")
	text := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte("secret")}))
	if err := os.WriteFile(s.CAFile, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return s, at
}

var quiet = log.New(io.Discard, "", 0)

// logged collects what a sandbox prints outside of calls.
type logged struct {
	mu   sync.Mutex
	text string
}

func (l *logged) add(text []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text += string(text)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text
}

// startWithStore starts storeClient, whose package also has the file own.pem.
func startWithStore(t *testing.T, store *sandbox.Store, change func(*api.Function)) (sandbox.Sandbox, *logged) {
	t.Helper()
	r, out := newRuntime(t, nil), &logged{}
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": storeClient, "own.pem": "# mine\n"})
	t.Cleanup(func() { r.Forget(fn.Artifact) })
	if fn.S3 = "minio"; change != nil {
		change(fn)
	}
	s, err := r.StartWith(t.Context(), fn, file, out.add, sandbox.Links{Store: store})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s, out
}

func TestIsolatedFunctionsReachTheirStoreOnLoopback(t *testing.T) {
	t.Parallel()
	store, at := newStore(t, "127.0.0.1", false)
	s, _ := startWithStore(t, store, nil)
	wantResult(t, s, at, `result = os.environ["AWS_ENDPOINT_URL_S3"], "SSL_CERT_FILE" in os.environ`,
		fmt.Sprintf("('http://%s', False)", at))
	log := wantResult(t, s, at, `
c = open_to("localhost", peer[1])
result = [ask(c, host) for host in ("%s:%d" % peer, "Bucket.localhost", "other.test", "localhost:1", "a.127.0.0.1")]`,
		"['proxied', 'proxied', 421, 421, 421]")
	if log != "" {
		t.Errorf("the log has %q", log)
	}
	other := netip.AddrPortFrom(at.Addr(), uint16(server(t, "other", "127.0.0.1")))
	wantResult(t, s, other, "result = attempt(connect)", "ConnectionRefusedError")

	without, _ := startWithStore(t, nil, nil)
	wantResult(t, without, at, `result = attempt(connect), "AWS_ENDPOINT_URL_S3" in os.environ`,
		"('ConnectionRefusedError', False)")
}

func TestIsolatedFunctionsTrustTheProxyOfTheirStore(t *testing.T) {
	t.Parallel()
	store, at := newStore(t, "127.0.0.1", true)
	s, out := startWithStore(t, store, nil)
	wantResult(t, s, at, `result = [ask(open_to(*peer, h), h) for h in ("127.0.0.1", "localhost", "a.b.localhost")]`,
		"['proxied', 'proxied', 'proxied']")
	wantResult(t, s, at, `
node, aws = (open(os.environ[name]).read() for name in ("NODE_EXTRA_CA_CERTS", "AWS_CA_BUNDLE"))
result = node.count("BEGIN CERTIFICATE"), aws.startswith(node), "PRIVATE KEY" in aws`, "(2, True, False)")
	log := wantResult(t, s, at, `result = attempt(lambda: open_to(*peer, "localhost", capath="/tmp"))`,
		"SSLCertVerificationError")
	polltest.Until(t, "the hint is logged", func() bool {
		return strings.Contains(log+out.String(), "trust the file $SSL_CERT_FILE")
	})
}

func TestOtherHostsOnTheStoresPortPassUntouched(t *testing.T) {
	t.Parallel()
	store, at := newStore(t, address(t), false)
	s, _ := startWithStore(t, store, nil)
	wantResult(t, s, at, `result = [ask(open_to(*peer), h) for h in ("%s:%d" % peer, "other.test")]`,
		"['proxied', 'direct']")

	store, at = newStore(t, address(t), true)
	s, _ = startWithStore(t, store, nil)
	wantResult(t, s, at, `result = [ask(open_to(*peer, h), h) for h in (peer[0], "example.com")]`,
		"['proxied', 'direct']")
}

func TestUploadToAStoreOutlivesItsSandbox(t *testing.T) {
	t.Parallel()
	store, at := newStore(t, "127.0.0.1", true)
	closed, received := make(chan struct{}), make(chan string, 1)
	store.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		<-closed
		n, err := io.Copy(io.Discard, r.Body)
		select { // net/http notices the function's close now
		case <-r.Context().Done():
		case <-time.After(100 * time.Millisecond):
		}
		received <- fmt.Sprint(n, err, r.Context().Err())
	})
	s, _ := startWithStore(t, store, nil)
	wantResult(t, s, at, `open_to(*peer, "localhost").request("PUT", "/b/k", bytes(100_000))`, "None")
	err := s.Close()
	close(closed)
	if got := <-received; err != nil || got != "100000 <nil> <nil>" {
		t.Errorf("the handler got %s; %v", got, err)
	}
}

func TestFunctionsKeepTheirOwnSettingsForAStore(t *testing.T) {
	t.Parallel()
	store, at := newStore(t, "127.0.0.1", true)
	s, _ := startWithStore(t, store, func(fn *api.Function) {
		fn.Env = map[string]string{
			"SSL_CERT_FILE": "/var/task/own.pem", "CURL_CA_BUNDLE": "own.pem", "AWS_CA_BUNDLE": "",
			"REQUESTS_CA_BUNDLE": "/etc/ssl/cert.pem", "AWS_ENDPOINT_URL": "https://elsewhere.test",
		}
	})
	wantResult(t, s, at, `
result = ([open(os.environ[name]).read().endswith("# mine\n") for name in ("SSL_CERT_FILE", "CURL_CA_BUNDLE")],
    os.environ["AWS_CA_BUNDLE"], "AWS_ENDPOINT_URL_S3" in os.environ, ask(open_to(*peer, "localhost"), "localhost"))`,
		"([True, True], '', False, 'proxied')")
}

func TestRuntimeAPILeavesItsPortToAStore(t *testing.T) {
	t.Parallel()
	needs(t, api.NetworkOutbound)
	s, _ := startWithStore(t, &sandbox.Store{Hosts: []string{"127.0.0.1"}, Port: 9001}, nil)
	wantResult(t, s, netip.AddrPort{}, `result = os.environ["AWS_LAMBDA_RUNTIME_API"].endswith(":9001")`, "False")
}

func TestEndpointOfAStoreSuitsSDKs(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{"s3.test": "https://s3.test", "s3.eu-west-1.amazonaws.com": "None"} {
		s, _ := startWithStore(t, &sandbox.Store{TLS: true, Hosts: []string{host}, Port: 443}, func(fn *api.Function) {
			fn.Network = api.NetworkHost // so the name is not looked up
		})
		wantResult(t, s, netip.AddrPort{}, `result = os.environ.get("AWS_ENDPOINT_URL_S3")`, want)
	}
}

func TestLogSaysWhyAStoreHasNoProxy(t *testing.T) {
	t.Parallel()
	store, at := newStore(t, "127.0.0.1", true)
	for want, change := range map[string]func(*api.Function){
		"sandbox has host":    func(fn *api.Function) { fn.Network = api.NetworkHost },
		"AWS_CA_BUNDLE names": func(fn *api.Function) { fn.Env = map[string]string{"AWS_CA_BUNDLE": store.CAFile} },
	} {
		s, out := startWithStore(t, store, change)
		wantResult(t, s, at, `result = "SSL_CERT_FILE" in os.environ, os.environ["AWS_ENDPOINT_URL_S3"]`,
			fmt.Sprintf("(False, 'https://localhost:%d')", at.Port()))
		if !strings.Contains(out.String(), "no cache for the S3 store minio") || !strings.Contains(out.String(), want) {
			t.Errorf("the log has %q, want %q", out, want)
		}
	}
}

func TestIsolatedFunctionsInImagesTrustTheProxyOfTheirStore(t *testing.T) {
	t.Parallel()
	needs(t, api.RunsImage)
	store, _ := newStore(t, "127.0.0.1", true)
	r, out := newRuntime(t, nil), &logged{}
	fn, file := configured(t, `for f in $SSL_CERT_FILE $AWS_CA_BUNDLE; do
			read first <$f; while read line; do last=$line; done <$f; echo $first $last
		done`, map[string]any{"Env": []string{"PATH=/bin", "LD_LIBRARY_PATH=/lib", "SSL_CERT_FILE=/own.pem"}},
		append(shell(t), layerFile{"own.pem", "own\n", 0o644}, layerFile{"etc/ssl/cert.pem", "roots\n", 0o644},
			layerFile{"etc/ssl/certs/ca-certificates.crt", "removed\n", 0o644}),
		[]layerFile{{"etc/ssl/certs/.wh.ca-certificates.crt", "", 0o644}, {"etc/ssl/ca-bundle.pem", store.CAFile, 0}})
	t.Cleanup(func() { r.Forget(fn.Artifact) })
	_, err := r.StartWith(t.Context(), fn, file, out.add, sandbox.Links{Store: store})
	if want := "-----BEGIN CERTIFICATE----- own\n-----BEGIN CERTIFICATE----- roots\n"; out.String() != want {
		t.Errorf("got %q, %v", out, err)
	}
}

func TestFunctionsWithAStoreUseNoPrestartedInterpreter(t *testing.T) {
	t.Parallel()
	r := isolated(t)
	r.Prestart("python3")
	r.AwaitPrestart()
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": tcpClient})
	if fn.S3 = "minio"; process.Prestarted(started(t, r, fn, file)) {
		t.Error("it has one")
	}
}
