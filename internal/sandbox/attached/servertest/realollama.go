package servertest

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/freeport"
)

// AnyOllama is what a test can do with both the fake Ollama and a real one. See Server for the methods.
type AnyOllama interface {
	BaseURL() string
	Loaded() []string
	Load(name string)
	Unload(name string)
	Remove(name string)
	OnLoad(f func())
	Kill()
	Restart()
}

var _, _ AnyOllama = (*Server)(nil), (*realOllama)(nil)

// MaxLoaded is how many models a real Ollama keeps loaded.
const MaxLoaded = 3

// LoadFailure is a regular expression for Ollama's error about a broken model. The text depends on whether Ollama
// first notices its runner's exit or its runner's message.
const LoadFailure = "error loading model|model failed to load"

type realOllama struct {
	t                  testing.TB
	program, addr, dir string

	mu     sync.Mutex
	cmd    *exec.Cmd // nil while it is killed
	onLoad func()
}

// RealOllama installs and starts a release of Ollama, with a GGUF file for each model. Their sizes are ignored.
func RealOllama(t testing.TB, release string, models ...Model) AnyOllama {
	t.Helper()
	o := &realOllama{t: t, dir: t.TempDir(), program: install(t, release)}
	var err error
	if o.addr, err = freeport.Address(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(o.Kill)
	o.Restart()
	for _, m := range models {
		// Ollama's threads spin, which makes it a hundred times slower on a busy machine.
		// Without use_mmap, NewOllama passes an option that the installed llama.cpp lacks.
		parameters := object{"num_thread": 1, "use_mmap": true}
		if m.Context > 0 {
			parameters["num_ctx"] = m.Context
		}
		create := object{"model": m.Name, "stream": false, "parameters": parameters}
		if m.From != "" {
			create["from"], create["system"] = m.From, m.Name
		} else {
			file := GGUF(m)
			digest := fmt.Sprintf("sha256:%x", sha256.Sum256(file))
			o.send(http.MethodPost, "/api/blobs/"+digest, file)
			create["files"] = object{"model.gguf": digest}
		}
		o.sendJSON(http.MethodPost, "/api/create", create)
	}
	return o
}

func (o *realOllama) BaseURL() string { return "http://" + o.addr }

func (o *realOllama) Restart() {
	o.t.Helper()
	o.Kill()
	logs, w, err := os.Pipe()
	if err != nil {
		o.t.Fatal(err)
	}
	defer func() { _ = w.Close() }()
	cmd := exec.Command(o.program, "serve")
	cmd.Env = []string{
		"HOME=" + o.dir, "OLLAMA_MODELS=" + filepath.Join(o.dir, "models"), "OLLAMA_HOST=" + o.addr, "OLLAMA_NO_CLOUD=1",
		fmt.Sprint("OLLAMA_MAX_LOADED_MODELS=", MaxLoaded),
	}
	cmd.Stderr, cmd.SysProcAttr = w, &syscall.SysProcAttr{Setpgid: true} // each loaded model is a child process
	if err := cmd.Start(); err != nil {
		o.t.Fatal(err)
	}
	o.mu.Lock()
	o.cmd = cmd
	o.mu.Unlock()
	go o.watch(logs)
	awaitServer(o.t, o.BaseURL()+"/api/ps")
}

// watch reads the log, which is the only sign that a load has begun.
func (o *realOllama) watch(logs *os.File) {
	defer func() { _ = logs.Close() }()
	for lines := bufio.NewScanner(logs); lines.Scan(); {
		o.mu.Lock()
		f := o.onLoad
		o.mu.Unlock()
		if f != nil && (strings.Contains(lines.Text(), `msg="loading model"`) ||
			strings.Contains(lines.Text(), `msg="starting llama-server"`)) {
			f()
		}
	}
}

func (o *realOllama) OnLoad(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.onLoad = f
}

func (o *realOllama) Kill() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.cmd != nil {
		killGroup(o.cmd)
		o.cmd = nil
	}
}

func (o *realOllama) Loaded() (names []string) {
	var ps struct{ Models []struct{ Name string } }
	if err := json.Unmarshal(o.send(http.MethodGet, "/api/ps", nil), &ps); err != nil {
		o.t.Fatal(err)
	}
	for _, m := range ps.Models {
		names = append(names, api.CanonicalModel(m.Name))
	}
	slices.Sort(names)
	return names
}

func (o *realOllama) Load(name string) {
	o.sendJSON(http.MethodPost, "/api/generate", object{"model": name})
}

func (o *realOllama) Unload(name string) {
	o.sendJSON(http.MethodPost, "/api/generate", object{"model": name, "keep_alive": 0})
}

func (o *realOllama) Remove(name string) {
	o.Unload(name)
	o.sendJSON(http.MethodDelete, "/api/delete", object{"model": name})
}

func (o *realOllama) sendJSON(method, path string, doc object) {
	body, err := json.Marshal(doc)
	if err != nil {
		o.t.Fatal(err)
	}
	o.send(method, path, body)
}

func (o *realOllama) send(method, path string, body []byte) []byte {
	body, err := try(o.t.Context(), method, o.BaseURL()+path, body)
	if err != nil {
		o.t.Fatal(err)
	}
	return body
}

func try(ctx context.Context, method, url string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if body, err = io.ReadAll(resp.Body); err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: %s: %s", url, resp.Status, body)
	}
	return body, err
}
