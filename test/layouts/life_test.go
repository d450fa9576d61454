package layouts

import (
	"bytes"
	"crypto/tls"
	"debug/elf"
	"debug/gosym"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// withoutBattery returns a copy of a program whose wall clock counts from 1970 at the host's boot. On amd64, time.now
// reads the monotonic clock to 0(SP) and the wall clock to 16(SP). The copy returns the first in place of the second.
func withoutBattery(t *testing.T, program string) string {
	if runtime.GOARCH != "amd64" {
		needtest.Lacks(t, "an amd64 machine")
	}
	content, err := os.ReadFile(program)
	must(t, err)
	file, err := elf.NewFile(bytes.NewReader(content))
	must(t, err)
	text := file.Section(".text")
	lines, err := file.Section(".gopclntab").Data()
	must(t, err)
	symbols, err := gosym.NewTable(nil, gosym.NewLineTable(lines, text.Addr))
	must(t, err)
	now := symbols.LookupFunc("time.now")
	code := content[now.Entry-text.Addr+text.Offset:][:now.End-now.Entry]
	const loadWall = "\x48\x8b\x44\x24\x10\x48\x8b\x7c\x24\x18" // MOVQ 16(SP), AX; MOVQ 24(SP), DI
	at := bytes.Index(code, []byte(loadWall))
	if at < 0 {
		t.Fatal("time.now has other code in this release of Go")
	}
	code[at+4] -= 16
	code[at+9] -= 16
	patched := filepath.Join(t.TempDir(), "rubato")
	must(t, os.WriteFile(patched, content, 0o700))
	return patched
}

// shopProxy is the only way out of a shop. It wants a password, resolves the hub's name, and passes only TLS.
func shopProxy(t *testing.T, hub string, offline *atomic.Bool) string {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Authorization", r.Header.Get("Proxy-Authorization"))
		if _, password, _ := r.BasicAuth(); password != "p@ss" || r.Host != "hub.invalid:443" || offline.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		site, buffered, _ := http.NewResponseController(w).Hijack()
		defer func() { _ = site.Close() }()
		fmt.Fprint(site, "HTTP/1.1 200 OK\r\n\r\n")
		const tlsHandshake = 22
		if first, err := buffered.Peek(1); err != nil || first[0] != tlsHandshake {
			return
		}
		server, err := net.Dial("tcp", hub)
		if err != nil {
			return
		}
		defer func() { _ = server.Close() }()
		go func() {
			_, _ = io.Copy(site, server)
			_ = site.Close()
		}()
		_, _ = io.Copy(server, buffered)
	}))
	t.Cleanup(proxy.Close)
	return "http://till:p%40ss@" + proxy.Listener.Addr().String()
}

// moveNetwork takes the configured address away from a machine. Callers find it by a name, which here is m.address. It
// gets free ports, since it will listen at addresses that other tests share.
func (m *machine) moveNetwork() {
	config := strings.ReplaceAll(m.read(m.config()), m.address, "192.0.2.10") + "ports:\n"
	for _, name := range []string{"nats", "etcd", "etcd_peers", "node_http", "peers", "gateway"} {
		port, err := freeport.Port()
		must(m.t, err)
		config += fmt.Sprintf("  %s: %d\n", name, port)
		m.server = fmt.Sprintf("https://%s:%d", m.address, port)
	}
	m.write(m.config(), config)
}

// awaitSaved waits until a function survives a power cut. A scheduler saves its catalog in the background.
func (m *machine) awaitSaved(function string) {
	poller.NoError(m.t, "catalog.json has "+function, func() error {
		return exec.Command("grep", "-rq", "--include=catalog.json", `"`+function+`"`, filepath.Join(m.dir, "etc")).Run()
	})
}

func (m *machine) daysValid() int {
	conn, err := tls.Dial("tcp", strings.TrimPrefix(m.server, "https://"),
		m.http.Transport.(*http.Transport).TLSClientConfig)
	must(m.t, err)
	defer func() { _ = conn.Close() }()
	return int(time.Until(conn.ConnectionState().PeerCertificates[0].NotAfter).Round(24*time.Hour).Hours() / 24)
}

func TestSiteLivesWithoutAVisit(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "eu")
	in1970 := withoutBattery(t, progtest.WithoutRace(t, "cmd/rubato"))
	hub, eu := c.machines["hub"], c.machines["eu"]
	hub.do("init add --out c --host hub.invalid")
	c.start()
	var offline atomic.Bool
	shop := c.addShop("shop", "--days 30 --hub hub.invalid:443 --proxy", shopProxy(t, hub.address+":7422", &offline))
	c.write("f/handler.py", "def handler(event, context): return 'sold'\n")
	eu.do("deploy till f --only-zone shop --no-check")
	eu.do("deploy central f --only-zone eu")
	c.start()
	billed := func(calls int) string { return fmt.Sprintf(`till +shop +shop +%d `, calls) }
	shop.see("invoke till", "sold")
	shop.see("usage", billed(1))
	shop.awaitSaved("till")

	t.Log("after a power cut, it has no time, no link and another address")
	shop.kill()
	offline.Store(true)
	shop.moveNetwork()
	shop.program = in1970
	shop.launch()
	shop.see("invoke till", "sold")
	if !strings.Contains(c.read("shop.log"), "time=197") {
		t.Error("the site has the time")
	}
	offline.Store(false)
	eu.see("invoke till", "sold")
	eu.see("usage", billed(3))

	t.Log("its certificates are renewed")
	eu.see("site renew --out c", `(?s)shop +shop.*confirm with --yes`)
	before := shop.daysValid()
	eu.do("site renew --out c --yes", "shop/shop: renewed")
	eu.see("site renew --out c --yes --days 100", "does not expire later")
	if after := shop.daysValid(); before != 30 || after != 730 {
		t.Errorf("valid for %d days, and then for %d", before, after)
	}

	t.Log("it gets a new disk, twice, while the hub restarts")
	shop.program = c.rubato
	for generation := 2; generation <= 3; generation++ {
		shop.kill()
		hub.kill()
		must(t, os.RemoveAll(filepath.Join(c.dir, "etc")))
		hub.do("site join c/shop.join --to etc/shop")
		shop.server = shop.gateway()
		c.start()
		eu.see("zones -o json", fmt.Sprintf(`"Generation": %d`, generation))
	}
	shop.see("invoke central", "sold")
	eu.see("invoke till", "sold")
	eu.see("usage", `(?s)`+billed(4)+".*zone shop has lost its record")
	if days := shop.daysValid(); days != 730 {
		t.Errorf("the new disk has a certificate for %d days", days)
	}
}

func TestSitesOfSeveralMachinesAndOfTheLastReleaseLink(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "eu")
	eu := c.machines["eu"]
	c.start()
	c.addShop("old").program = progtest.Release(t, oldestSite)
	big := c.addShop("big", "--metered")
	c.start()
	second := c.newMachine("second")
	eu.do("init add --out c --site big second:node=" + second.address)
	eu.do("site join c/big.join --machine second --to etc/second")
	second.launch()
	big.see("nodes", "second .*live")
	c.addShop("unplugged")
	eu.see("site renew --out c --yes --days 800 --except big",
		`(?s)\A[^/]*1/2\] old.*renewed.*unplugged.*offline`)
	eu.do("site renew big --out c --yes --days 800", "big/big: renewed", "big/second: renewed")

	mailed := strings.ReplaceAll(c.read("c/old.join"), "\n", "\r\n")
	c.write("mailed.join", mailed)
	eu.do("site join mailed.join --to mailed")
	c.write("mailed.join", strings.ReplaceAll(mailed, "\n", "\r\n"))
	eu.see("site join mailed.join --to mailed", "was changed on the way")

	// A metered site stays live although it sends no digest, and its outage shows as soon as any other.
	c.machines["old"].kill()
	eu.see("zones", "old .*seen")
	eu.do("zones", "big .*live")
	big.kill()
	eu.see("zones", "big .*seen")
}
