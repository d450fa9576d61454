package attached_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/attached"
	"github.com/rubato-faas/rubato/internal/sandbox/attached/servertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

var twoModels = []servertest.Model{{Name: "a", FileMB: 1000, LoadedMB: 1500}, {Name: "b"}}

func TestSpellingsOfAddresses(t *testing.T) {
	for typed, want := range map[string]string{
		"gpu1": "http://gpu1:11434", " GPU1:8000/ ": "http://gpu1:8000", "[::1]": "http://[::1]:11434",
		"http://gpu1:11434/v1/": "http://gpu1:11434", "http://gpu1:11434/api": "http://gpu1:11434",
		"https://llm.example/api/v1": "https://llm.example/api", "": "", "ftp://gpu1": "", "gpu1:99999": "",
		"http://me:secret@gpu1": "", "gpu1?key=secret": "", "a:secret@b c": "",
	} {
		u, err := attached.ParseURL(typed)
		if err != nil && (want != "" || strings.Contains(err.Error(), "secret")) || err == nil && u.String() != want {
			t.Errorf("%q: %v, %v; want %q", typed, u, err, want)
		}
	}
}

func TestInvalidSettingsAreNamed(t *testing.T) {
	for want, cfg := range map[string]attached.Config{
		"attach.url: want the server's address": {Parallel: 2},
		"attach.api_key: want only the key":     {URL: "gpu1", APIKey: "Bearer secret"},
		"attach.api_key_file: open":             {URL: "gpu1", APIKeyFile: filepath.Join(t.TempDir(), "missing")},
		"only one of them":                      {URL: "gpu1", APIKey: "secret", APIKeyFile: "key"},
		"attach.memory_mb":                      {URL: "gpu1", MemoryMB: -1},
		"want ALIAS=MODEL":                      {URL: "gpu1", Aliases: []string{"coder"}},
		"defined twice":                         {URL: "gpu1", Aliases: []string{"a=b", "A:latest=c"}},
		"attach.parallel":                       {URL: "gpu1", Parallel: -1},
	} {
		err := cfg.Validate()
		if wantError(t, err, api.ErrInvalid, want); strings.Contains(err.Error(), "secret") {
			t.Error("it quotes the key: ", err)
		}
	}
}

func TestMemoryIsEstimatedUntilItIsMeasured(t *testing.T) {
	t.Parallel()
	n := attach(t, attached.Config{URL: servertest.Ollama(t, twoModels...).URL})
	if s := n.State(); s.Find("a").MemoryMB != 1200 || s.MemoryMB != 1320 {
		t.Errorf("before a load: %+v", s)
	}
	n.load("a")
	n.Unload("a")
	n.load("b")
	if s := n.State(); s.Find("a").MemoryMB != 1500 || s.MemoryMB != 1620 {
		t.Errorf("after a load: %+v", s)
	}
}

func TestLoadWaitsForItsVictims(t *testing.T) {
	t.Parallel()
	o := servertest.Ollama(t, twoModels...)
	n := attach(t, attached.Config{URL: o.URL})
	n.load("a")
	release := o.Hold(servertest.Unloading)
	o.OnLoad(func() {
		if loaded := o.Loaded(); len(loaded) > 0 {
			t.Errorf("the load began beside %v", loaded)
		}
	})
	n.Unload("a")
	done := make(chan error, 1)
	go func() {
		_, err := n.Load(t.Context(), "b")
		done <- err
	}()
	polltest.Until(t, "the server has the unload", func() bool { return o.Held(servertest.Unloading) == 1 })
	n.Refresh(t.Context())
	n.wantLoaded("") // although the server still lists it
	release()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if last := string(o.Requests()[2].Body); last != `{"model":"b:latest"}` { // the server's keep-alive counts
		t.Error("the load is ", last)
	}
}

func TestOtherServersHaveAllModelsLoaded(t *testing.T) {
	t.Parallel()
	for slots, parallel := range map[int]int{0: 8, 3: 3} {
		o := servertest.OpenAI(t, twoModels...)
		o.SetSlots(slots)
		n := attach(t, attached.Config{URL: o.URL + "/v1", MemoryMB: 1})
		n.Unload("a")
		n.load("b")
		names, mb := n.loaded()
		if s := n.State(); s.Kind != api.ServerOpenAI || s.Parallel != parallel || names != "a b" || mb > s.MemoryMB {
			t.Errorf("%d slots: %+v", slots, s)
		}
		if len(o.Requests()) > 0 || strings.Contains(n.remarks(), "attach.parallel") != (slots == 0) {
			t.Errorf("%d slots: requests %v, remarks %q", slots, o.Requests(), n.remarks())
		}
	}
}

func TestRemarksNameGuessedSettings(t *testing.T) {
	t.Parallel()
	o := servertest.Ollama(t, twoModels...)
	if r := attach(t, attached.Config{URL: o.URL}).remarks(); !strings.Contains(r, "attach.memory_mb") ||
		!strings.Contains(r, "attach.parallel") {
		t.Error("without settings: ", r)
	}
	n := attach(t, attached.Config{URL: o.URL, MemoryMB: 500, Parallel: 2})
	if s := n.State(); n.remarks() != "" || s.MemoryMB != 500 || s.MemoryBasis != "" || s.Parallel != 2 {
		t.Errorf("with settings: %+v, %s", s, n.remarks())
	}
}

func TestOnlyTheServersKeyIsSent(t *testing.T) {
	t.Parallel()
	o := servertest.Ollama(t, twoModels...)
	o.RequireKey("secret")
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte("\uFEFFsecret\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := attach(t, attached.Config{URL: o.URL, APIKeyFile: file})
	c := chat("a", `,  "unknown": 1.0`)
	c.HTTP.Header = api.HTTPHeader{"Authorization": {"Bearer caller"}, "Cookie": {"caller"}, "Accept": {"*/*"}}
	n.call("a", c)
	if r := o.Requests()[0]; strings.Contains(fmt.Sprint(r.Header), "caller") || r.Header.Get("Accept") != "*/*" ||
		string(r.Body) != string(c.Payload) {
		t.Errorf("the server got %v, %s", r.Header, r.Body)
	}
	o.RequireKey("another") // its error quotes the node's key
	err := <-n.invoke(t.Context(), "a", c)
	wantError(t, err, api.ErrUnavailable, "API key")
	if all := fmt.Sprint(err, n.State(), n.remarks()); strings.Contains(all, "secret") ||
		!strings.Contains(all, "attach.api_key_file") {
		t.Error(all)
	}
}

func TestOnlyModelPathsAreForwarded(t *testing.T) {
	t.Parallel()
	o := servertest.Ollama(t, twoModels...)
	n := attach(t, attached.Config{URL: o.URL})
	get := chat("a", "")
	get.HTTP.Method = http.MethodGet
	for _, c := range []*sandbox.Call{{}, get, post("/api/delete", "{}"), post(chatPath+"/../../../api/pull", "{}")} {
		wantError(t, <-n.invoke(t.Context(), "a", c), api.ErrInvalid, chatPath)
	}
	if len(o.Requests()) > 0 {
		t.Errorf("the server got %v", o.Requests())
	}
}

func TestForeignResponses(t *testing.T) {
	t.Parallel()
	elsewhere := servertest.Ollama(t, twoModels...)
	for want, handler := range map[string]http.HandlerFunc{
		"HTTP 307, a redirect to " + elsewhere.URL: func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, elsewhere.URL+r.URL.Path, http.StatusTemporaryRedirect)
		},
		"not the expected JSON": func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, "<html>") },
		"HTTP 503: busy [2J ***": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"error": {"message": "busy\n\u001b[2J secret"}}`, http.StatusServiceUnavailable)
		},
	} {
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		if s := attach(t, attached.Config{URL: server.URL, APIKey: "secret"}).State(); !strings.Contains(s.Down, want) {
			t.Errorf("%+v, want %q", s, want)
		}
	}
}

func TestUnusableNamesAreLeftOut(t *testing.T) {
	t.Parallel()
	o := servertest.OpenAI(t, servertest.Model{Name: "a\x1b"}, servertest.Model{Name: "A"}, servertest.Model{Name: "a"})
	for i := range api.MaxModels {
		o.Add(servertest.Model{Name: fmt.Sprint("m", i)})
	}
	s := attach(t, attached.Config{URL: o.URL}).State()
	if len(s.Models) != api.MaxModels || s.Models[0].ID != "A" || s.Models[1].ID != "m0" {
		t.Errorf("%d models: %v", len(s.Models), s.Models[:2])
	}
}

func TestCallsThatEndBeforeTheirFirstByte(t *testing.T) {
	t.Parallel()
	o := servertest.Ollama(t, twoModels...)
	n := attach(t, attached.Config{URL: o.URL})
	o.Hold(servertest.Generating)
	held := func(calls int) {
		polltest.Until(t, fmt.Sprint("the server has ", calls), func() bool {
			return o.Held(servertest.Generating) == calls
		})
	}
	for _, cause := range []error{api.ErrCanceled, api.ErrDeadline} {
		ctx, cancel := context.WithCancelCause(t.Context())
		done := n.invoke(ctx, "a", chat("a", ""))
		held(1)
		cancel(cause)
		err := <-done
		if wantError(t, err, cause, ""); !sandbox.IsRecoverable(err) || len(o.Loaded()) != 1 {
			t.Errorf("%v: the server has %v", err, o.Loaded())
		}
		held(0)
	}
	done := n.invoke(t.Context(), "a", chat("a", ""))
	held(1)
	o.Kill()
	if wantError(t, <-done, api.ErrUnavailable, "is down"); n.State().Down == "" {
		t.Error("the state is not down yet")
	}
}

func TestServerStaysUpWhileALoadBlocksItsList(t *testing.T) {
	t.Parallel()
	o := servertest.Ollama(t, twoModels...)
	n := attach(t, attached.Config{URL: o.URL})
	n.load("a")
	release, done := o.Hold(servertest.Loading), make(chan error, 1)
	go func() {
		_, err := n.Load(t.Context(), "b")
		done <- err
	}()
	polltest.Until(t, "the load has begun", func() bool { return o.Held(servertest.Loading) == 1 })
	o.Add(servertest.Model{Name: "new"})
	if n.Refresh(t.Context()); n.State().Down != "" || n.State().Find("new") == nil {
		t.Errorf("%+v", n.State())
	}
	n.wantLoaded("a")
	n.Unload("a")
	polltest.Until(t, "the unload has completed", func() bool { return !n.Unloading() })
	n.wantLoaded("")
	if release(); <-done != nil {
		t.Error("the load has failed")
	}
	n.wantLoaded("b")
}

func TestEachServerGetsItsOwnName(t *testing.T) {
	t.Parallel()
	coder := servertest.Model{Name: "Org/Coder"}
	for _, o := range []*servertest.Server{servertest.Ollama(t, coder), servertest.OpenAI(t, coder)} {
		n := attach(t, attached.Config{URL: o.URL, Aliases: []string{"Dev = org/coder:latest", "gone=missing"}})
		for _, name := range []string{"org/coder", "dev"} {
			if head, body := n.call(name, chat(strings.ToUpper(name), "")); head.Status != http.StatusOK {
				t.Errorf("%s: %+v, %s", name, head, body)
			}
		}
		if s := n.State(); len(s.Models) != 2 || s.Models[0].ID != "Dev" || !strings.Contains(n.remarks(), `alias "gone"`) {
			t.Errorf("%+v, %s", s, n.remarks())
		}
	}
}

func TestModelsThatIgnoreParallel(t *testing.T) {
	t.Parallel()
	o := servertest.Ollama(t, servertest.Model{Name: "a"}, servertest.Model{Name: "vision", Family: "qwen3vl"},
		servertest.Model{Name: "big:cloud", Cloud: true})
	n := attach(t, attached.Config{URL: o.URL, Parallel: 4})
	n.Unload("big:cloud")
	n.load("big:cloud")
	names, mb := n.loaded()
	if s := n.State(); s.ParallelOf("a") != 4 || s.ParallelOf("vision") != 1 || s.ParallelOf("big:cloud") != 8 ||
		names != "big:cloud" || mb != 0 || len(o.Requests()) > 0 {
		t.Errorf("%+v; requests: %v", s, o.Requests())
	}
}

func TestStreamThatIsCutOffFails(t *testing.T) {
	t.Parallel()
	o := servertest.Ollama(t, twoModels...)
	o.CutStreams()
	n := attach(t, attached.Config{URL: o.URL})
	for _, path := range []string{api.PathChat, api.PathResponses, api.PathMessages} {
		res, err := n.Model("a").Invoke(t.Context(), post(path, `{"model": "a", "stream": true}`))
		if err != nil {
			t.Fatal(err)
		}
		for err == nil {
			_, err = res.Rest.Next(time.Minute)
		}
		if _ = res.Rest.Close(); !strings.Contains(err.Error(), "without its final event") {
			t.Errorf("%s: %v", path, err)
		}
	}
}
