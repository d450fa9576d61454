// Package browsertest opens pages in a real headless Chromium, for tests. It speaks the browser's DevTools protocol over
// a pipe, so no port is open.
package browsertest

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/needtest"
)

// patience is how long an answer of the browser may take. Scripts that wait for something do so with until.
const patience = time.Minute

// Browser is a running Chromium, as one test sees it.
type Browser struct {
	*process
	t testing.TB
}

// process is a running Chromium.
type process struct {
	cmd   *exec.Cmd
	to    io.WriteCloser
	mu    sync.Mutex
	next  int
	wait  map[int]chan answer
	ended chan struct{}
	pages map[string]*Page // by session
}

type answer struct {
	Result json.RawMessage `json:"result"`
	Error  *struct {
		Message string `json:"message"`
	} `json:"error"`
}

// shared is the Chromium of all tests, if Main runs them. The first one that needs it starts it.
var shared func() (*process, error)

// Main runs the tests of a package. They share one Chromium, which has these flags, and is much quicker than one each.
// Call it in TestMain, and exit with its result.
func Main(m *testing.M, flags ...string) int {
	dir := ""
	shared = sync.OnceValues(func() (p *process, err error) {
		if dir, err = os.MkdirTemp("", "browsertest"); err != nil {
			return nil, err
		}
		return launch(dir, flags)
	})
	code := m.Run()
	if dir != "" {
		if p, err := shared(); err == nil {
			p.end()
		}
		_ = os.RemoveAll(dir) // the tests have their results
	}
	return code
}

// Start returns the Chromium of Main, or else starts one with these flags, which ends with the test. Without Chromium it
// ends the test, see package needtest.
func Start(t testing.TB, flags ...string) *Browser {
	t.Helper()
	if find() == "" {
		needtest.Lacks(t, "Chromium is not installed")
	}
	if shared == nil || len(flags) > 0 {
		p, err := launch(t.TempDir(), flags)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.end)
		return &Browser{process: p, t: t}
	}
	p, err := shared()
	if err != nil {
		t.Fatal(err)
	}
	return &Browser{process: p, t: t}
}

func launch(dir string, flags []string) (*process, error) {
	args := []string{"--headless", "--hide-scrollbars", "--disable-gpu", "--disable-quic", "--no-first-run",
		"--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--remote-debugging-pipe", "--user-data-dir=" + dir}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // it does not start as root otherwise
	}
	in, to, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	from, out, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(find(), slices.Concat(args, flags)...)
	cmd.ExtraFiles = []*os.File{in, out} // 3 and 4, where the browser expects them
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &process{cmd: cmd, to: to, wait: map[int]chan answer{}, ended: make(chan struct{}), pages: map[string]*Page{}}
	_, _ = in.Close(), out.Close()
	go p.read(from)
	return p, nil
}

func (p *process) end() {
	_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // with its children, which write to its folder
	_ = p.cmd.Wait()
	<-p.ended
	_ = p.to.Close()
}

// find returns the path of Chromium, or "" if there is none.
func find() string {
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// read hands the browser's messages to those who wait for them. Each ends with a zero byte.
func (p *process) read(from io.ReadCloser) {
	defer close(p.ended)
	defer from.Close()
	r := bufio.NewReader(from)
	for {
		line, err := r.ReadBytes(0)
		if err != nil {
			return
		}
		var m struct {
			ID        int             `json:"id"`
			SessionID string          `json:"sessionId"`
			Method    string          `json:"method"`
			Params    json.RawMessage `json:"params"`
			answer
		}
		if json.Unmarshal(line[:len(line)-1], &m) != nil {
			continue
		}
		p.mu.Lock()
		if m.ID > 0 {
			p.wait[m.ID] <- m.answer
			delete(p.wait, m.ID)
		} else if page := p.pages[m.SessionID]; page != nil {
			page.note(m.Method, m.Params)
		}
		p.mu.Unlock()
	}
}

// call sends a command of the protocol and reads its result into out, unless that is nil.
func (p *process) call(session, method string, params map[string]any, out any) error {
	done := make(chan answer, 1)
	p.mu.Lock()
	p.next++
	p.wait[p.next] = done
	m := map[string]any{"id": p.next, "method": method, "params": params}
	if session != "" {
		m["sessionId"] = session
	}
	line, err := json.Marshal(m)
	if err == nil {
		_, err = p.to.Write(append(line, 0))
	}
	p.mu.Unlock()
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	select {
	case a := <-done:
		if a.Error != nil {
			return fmt.Errorf("%s: %s", method, a.Error.Message)
		}
		if out == nil {
			return nil
		}
		return json.Unmarshal(a.Result, out)
	case <-p.ended:
		return fmt.Errorf("%s: the browser has ended", method)
	case <-time.After(patience):
		return fmt.Errorf("%s: no answer from the browser", method)
	}
}

func (b *Browser) must(session, method string, params map[string]any, out any) {
	b.t.Helper()
	if err := b.call(session, method, params, out); err != nil {
		b.t.Fatal(err)
	}
}

// Page is a tab.
type Page struct {
	b       *Browser
	session string
	faults  []string // guarded by b.mu
}

// Open opens an address in a new tab. Before the page's own scripts, it runs before there.
func (b *Browser) Open(url, before string) *Page {
	b.t.Helper()
	var target struct{ TargetID string }
	b.must("", "Target.createTarget", map[string]any{"url": "about:blank"}, &target)
	b.t.Cleanup(func() { b.must("", "Target.closeTarget", map[string]any{"targetId": target.TargetID}, nil) })
	var attached struct{ SessionID string }
	b.must("", "Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &attached)
	p := &Page{b: b, session: attached.SessionID}
	b.mu.Lock()
	b.pages[p.session] = p
	b.mu.Unlock()
	for _, domain := range []string{"Page", "Runtime", "Log"} {
		b.must(p.session, domain+".enable", nil, nil)
	}
	// Tabs behind another one would be hidden, and draw nothing.
	b.must(p.session, "Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true}, nil)
	b.must(p.session, "Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": before}, nil)
	b.must(p.session, "Page.navigate", map[string]any{"url": url}, nil)
	return p
}

// note collects what a browser's console would show in red.
func (p *Page) note(method string, params json.RawMessage) {
	var e struct {
		Entry            struct{ Level, Text, URL string }
		ExceptionDetails struct {
			Text      string
			Exception struct{ Description string }
		}
	}
	if json.Unmarshal(params, &e) != nil {
		return
	}
	switch {
	case method == "Runtime.exceptionThrown":
		p.faults = append(p.faults, e.ExceptionDetails.Text+" "+e.ExceptionDetails.Exception.Description)
	case method == "Log.entryAdded" && e.Entry.Level == "error":
		p.faults = append(p.faults, strings.TrimSpace(e.Entry.Text+" "+e.Entry.URL))
	}
}

// Faults returns what the browser has reported so far: exceptions, refused and failed requests.
func (p *Page) Faults() []string {
	p.b.mu.Lock()
	defer p.b.mu.Unlock()
	return slices.Clone(p.faults)
}

// until is for scripts: it waits for a condition, and returns its value.
const until = `const until = async f => {
  for (const end = Date.now() + 20000; Date.now() < end; await new Promise(r => setTimeout(r, 20))) {
    const v = await f();
    if (v) return v;
  }
  throw new Error("waited in vain for " + f + "; the page says: " + document.body.innerText);
};`

const loaded = `await until(() => document.readyState === "complete");`

// Run runs the body of an async function in the page, and returns what that returns: a string, or else JSON. There,
// "await until(() => ...)" waits for a condition.
func (p *Page) Run(script string) (string, error) {
	var got struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails *struct{ Exception struct{ Description string } }
	}
	err := p.b.call(p.session, "Runtime.evaluate", map[string]any{
		"expression": "(async () => {" + until + loaded + script + "\n})()", "awaitPromise": true, "returnByValue": true,
	}, &got)
	if err != nil {
		return "", err
	}
	if got.ExceptionDetails != nil {
		return "", errors.New(got.ExceptionDetails.Exception.Description)
	}
	var text string
	if json.Unmarshal(got.Result.Value, &text) == nil {
		return text, nil
	}
	return string(got.Result.Value), nil
}

// Look sets the size of the page in pixels, and what the reader prefers: light or dark.
func (p *Page) Look(width, height int, scheme string) {
	p.b.t.Helper()
	p.b.must(p.session, "Emulation.setDeviceMetricsOverride", map[string]any{
		"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false,
	}, nil)
	p.b.must(p.session, "Emulation.setEmulatedMedia", map[string]any{
		"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}},
	}, nil)
}

// Picture returns the whole page as PNG, also what is below the window's end.
func (p *Page) Picture() []byte {
	p.b.t.Helper()
	var page struct{ CSSContentSize map[string]float64 }
	p.b.must(p.session, "Page.getLayoutMetrics", nil, &page)
	clip := page.CSSContentSize
	clip["scale"] = 1
	var got struct{ Data string }
	p.b.must(p.session, "Page.captureScreenshot", map[string]any{
		"format": "png", "clip": clip, "captureBeyondViewport": true,
	}, &got)
	png, err := base64.StdEncoding.DecodeString(got.Data)
	if err != nil {
		p.b.t.Fatal(err)
	}
	return png
}
