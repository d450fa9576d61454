//go:build compat

package e2e

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/internal/sandbox/attached/servertest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// officialClients is a modelClient with the packages of OpenAI and Anthropic. It has further operations:
//
//	responses, responses-stream, messages, messages-stream  return a completion of five tokens
//	count, rerank                                           return a number
func officialClients(t *testing.T) modelClient {
	needtest.Programs(t, "node", "npm")
	const dir = "../../.cache/compat/model-clients"
	if out, err := exec.Command("sh", "-ec", `
		mkdir -p "$0"
		[ -d "$0/node_modules/openai" ] ||
			npm install --prefix "$0" --ignore-scripts --no-audit openai@7.79.0 @anthropic-ai/sdk@1.25.0
		cp testdata/model-clients.mjs "$0"`, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return func(base, operation, model string) (string, error) {
		script := filepath.Join(dir, "model-clients.mjs")
		out, err := exec.CommandContext(t.Context(), "node", script, base, operation, model).CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("%w: %s", err, out)
		}
		return strings.TrimSpace(string(out)), nil
	}
}

func TestCompatTwoOllamas(t *testing.T) {
	for _, release := range []string{servertest.OldOllama, servertest.NewOllama} {
		t.Run(release, func(t *testing.T) {
			twoOllamas(t, func(t testing.TB, models ...servertest.Model) servertest.AnyOllama {
				return servertest.RealOllama(t, release, models...)
			}, officialClients(t))
		})
	}
}

// Each server has one model of its own. All of them are also "coder".
func TestCompatProtocols(t *testing.T) {
	type model = servertest.Model
	args := []string{"--nodes", "1"}
	servers := map[string]string{
		"old":    servertest.RealOllama(t, servertest.OldOllama, model{Name: "Old"}).BaseURL(),
		"new":    servertest.RealOllama(t, servertest.NewOllama, model{Name: "New"}).BaseURL(),
		"single": servertest.RealLlamaCpp(t, model{Name: "Single"}),
		"routed": servertest.RealRouter(t, model{Name: "Routed"}, model{Name: "second"}),
	}
	for name, url := range servers {
		args = append(args, "--attach", fmt.Sprintf("%s,name=%s,alias=coder=%[2]s", url, name))
	}
	addr, _ := up(t, append(args, "--attach", servertest.RealLlamaCpp(t, model{Name: "ranker", Embedding: true}))...)
	f := &fleet{t: t, base: "http://" + addr + "/v1", call: officialClients(t)}
	for _, name := range []string{"old", "new", "single", "routed", "second", "coder"} {
		for operation := range strings.FieldsSeq("chat stream responses responses-stream messages messages-stream") {
			f.want(operation, name, 5)
		}
	}
	f.want("count", "routed", 1)
	f.want("count", "coder", 1) // not on an Ollama
	f.want("rerank", "ranker", 1)
	for _, c := range [][3]string{
		{"messages", "missing", "not_found_error"}, {"responses", "missing", "404 not found: model"},
		{"count", "new", "not_found_error"},
	} {
		if _, err := f.call(f.base, c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%v: %v", c, err)
		}
	}
}

// The clients skip the gateway's pings, and raise its error events.
func TestCompatClientsSeeABrokenStream(t *testing.T) {
	server := servertest.Ollama(t, servertest.Model{Name: "a"})
	server.CutStreams()
	addr, _ := up(t, "--nodes", "1", "--attach", server.URL+",parallel=3")
	call, release := officialClients(t), server.Hold(servertest.Generating)
	var calls sync.WaitGroup
	for _, operation := range []string{"stream", "responses-stream", "messages-stream"} {
		calls.Go(func() {
			if _, err := call("http://"+addr+"/v1", operation, "a"); err == nil ||
				!strings.Contains(err.Error(), "without its final event") {
				t.Errorf("%s: %v", operation, err)
			}
		})
	}
	polltest.NoError(t, "held at the server", func() error {
		if n := server.Held(servertest.Generating); n < 3 {
			return fmt.Errorf("%d calls", n)
		}
		return nil
	})
	// A later call gets its header with its first ping, so the others have had theirs.
	resp, err := http.Post("http://"+addr+"/v1/messages", "", strings.NewReader(`{"model": "a", "stream": true}`))
	if release(); err != nil || resp.Body.Close() != nil {
		t.Error(err)
	}
	calls.Wait()
}
