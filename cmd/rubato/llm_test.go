package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/sandbox/attached/servertest"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
	"github.com/rubato-faas/rubato/internal/testkit/clustertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// runCompact runs a command line against a gateway, and returns its output with single spaces between columns.
func runCompact(ctx context.Context, server, line string) (code int, output string) {
	var out strings.Builder
	args := append(strings.Fields(line), "--server", server)
	code = run(ctx, args, func(string) string { return "" }, strings.NewReader(""), &out, &out)
	for text := range strings.Lines(out.String()) {
		output += strings.Join(strings.Fields(text), " ") + "\n"
	}
	return code, output
}

func TestLLMOutput(t *testing.T) {
	t.Parallel()
	const usage = `"usage": [{"tenant": "t", "model": "a", "input_tokens": 1, "output_tokens": 10}]`
	const idle = `"models": [{"name": "a", "state": "available", "memory_mb": 2048}], ` + usage
	for name, c := range map[string]struct {
		status         int
		response, want string
	}{
		"none": {200, `{"missing": ["far"]}`, noServers + "servers may be missing: no response from far\n"},
		"tenant": {403, `{"code": "denied"}`,
			"servers and queues require an operator token\nMODEL\nllama3.2:latest\n"},
		"fleet": {200, `{"servers": [
			{"node": "g1", "zone": "core", "state": "up", "kind": "ollama", "memory_mb": 512, "parallel": 1, ` + idle + `},
			{"node": "g1", "zone": "edge", "state": "drained", "kind": "ollama", "memory_mb": 512, "parallel": 1,
				"memory_basis": "estimated", ` + idle + `},
			{"node": "g2", "zone": "edge", "state": "down", "url": "http://g2", "down": "two\nlines"},
			{"node": "g3", "zone": "edge", "state": "up", "kind": "ollama", "memory_mb": 8192, "memory_used_mb": 2048,
				"parallel": 4, "running": 2, "tokens_per_s": 84.2, ` + usage + `,
				"models": [{"name": "a", "state": "loaded", "memory_mb": 2048, "running": 2, "tokens_per_s": 42.1,
					"context_length": 4096, "ejected_for_ms": 29100}]}],
			"queues": [{"zone": "edge", "model": "a", "waiting": 3, "longest_wait_ms": 4210}]}`,
			`SERVER ZONE STATE KIND MEMORY PARALLEL CALLS TOKENS/S
g1 core up ollama 0/512 MB 1 0 0
g1 edge drained ollama 0/~512 MB 1 0 0
g2 edge down - - - - -
g3 edge up ollama 2.0/8.0 GB 4 2 84

g2 (http://g2) is down: two lines

MODEL SERVER STATE MEMORY CONTEXT CALLS TOKENS/S PER CALL
a g3 loaded, ejected for 30 s 2.0 GB 4096 2 42.1
a core/g1, edge/g1 available 2.0 GB - 0 -

TENANT MODEL INPUT TOKENS OUTPUT TOKENS
t a 3 30

MODEL ZONE WAITING LONGEST WAIT
a edge 3 4.2s
`},
	} {
		t.Run(name, func(t *testing.T) {
			gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/v1/models" {
					_, _ = io.WriteString(w, `{"data": [{"id": "llama3.2:latest"}]}`)
					return
				}
				w.WriteHeader(c.status)
				_, _ = io.WriteString(w, c.response)
			}))
			defer gateway.Close()
			want := strings.ReplaceAll(c.want, "\n  ", "\n")
			if code, got := runCompact(t.Context(), gateway.URL, "llm"); code != 0 || got != want {
				t.Errorf("exit code %d, output\n%s\nwant\n%s", code, got, want)
			}
		})
	}
}

// Commands know a model by its own name, and give no advice that is meant for functions.
func TestCommandsWithAModelServer(t *testing.T) {
	t.Parallel()
	const model = "hf.co/acme/Tiny:Q4"
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	server := servertest.Ollama(t, servertest.Model{Name: model})
	o := smallCluster(t.TempDir())
	o.Zones, o.Attach = o.Zones[:1], []daemons.Attachment{{URL: server.URL, Name: "gpu"}}
	cl, err := daemons.Up(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Down() }()
	if err := clustertest.WaitForURLs(ctx, o.Nodes, cl.GatewayURLs()); err != nil {
		t.Fatal(err)
	}
	url := cl.GatewayURL("edge")
	prints := func(line string, code int, want string) {
		t.Helper()
		if got, out := runCompact(ctx, url, line); got != code || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d, want %d; want %q in\n%s", line, got, code, want, out)
		}
	}
	await := func(line, want string) {
		t.Helper()
		polltest.NoError(t, line, func() error {
			if _, out := runCompact(t.Context(), url, line); !strings.Contains(out, want) {
				return fmt.Errorf("want %q in\n%s", want, out)
			}
			return nil
		})
	}

	prints("llm", 0, "hf.co/acme/tiny:q4 gpu available")
	prints("llm", 0, "/? ")
	prints("functions", 0, "default hf.co/acme/tiny:q4 1 model")
	prints("functions "+model, 0, "this model is the function "+api.ModelFunction(model))
	prints("logs "+model, 1, "its servers keep its logs")
	prints("versions "+model, 1, "is a model, which has no versions")
	prints("rollback "+model, 1, "is a model, which has no versions")
	prints("invoke "+model, 1, "/v1/chat/completions")
	prints("delete "+model, 1, "remove it there first")
	await("doctor", "NOTE node edge/gpu: its model server does not report its memory")

	release := server.Hold(servertest.Loading)
	defer release()
	prints("prewarm "+model, 0, model+" 1")
	await("llm", "gpu loading")
	release()
	await("llm", "gpu loaded")
	prints("prewarm "+model, 0, "nothing was started")
	prints("nodes", 0, " models - 1 of 1 models loaded")
	prints("flush", 0, "")
	await("llm", "gpu available")

	resp, err := http.Post(url+"/v1/completions", "application/json", strings.NewReader(`{"model": "`+model+`"}`))
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	prints("explain", 0, "Chosen: gpu (not loaded")
	prints("tail -n 1 --function "+model, 0, "hf.co/acme/tiny:q4 run")

	file := filepath.Join(t.TempDir(), "calls.jsonl")
	prints("record --for 1ms --out "+file, 0, "0 calls")
	recording, err := os.ReadFile(file)
	if err == nil {
		_, err = scenario.ReadRecord(bytes.NewReader(recording), 0)
	}
	if err != nil {
		t.Errorf("the recording cannot be read: %v", err)
	}

	prints("policy --mode off --function "+model, 0, api.ModelFunction(model)+" off")
	prints("drain gpu", 0, "no other server in this zone has them: hf.co/acme/tiny:q4.")
	prints("drain gpu --undo", 0, "accepts calls again")
	server.Kill()
	await("llm", "gpu ("+server.URL+") is down: ")
	prints("nodes", 0, "gpu edge down")
	await("doctor", "PROBLEM node edge/gpu")
	prints("delete "+model, 0, "")
}
