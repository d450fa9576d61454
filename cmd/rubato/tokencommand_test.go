package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestTokenCommandGivesTheToken(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ token, command, sent, stderr string }{
		{command: "echo fresh", sent: "Bearer fresh"},
		{token: "fixed", command: "exit 1", sent: "Bearer fixed"},
		{command: "echo logged out >&2; exit 7", stderr: "RUBATO_TOKEN_COMMAND: exit status 7: logged out"},
		{command: "echo token: hunter2", stderr: "want only a token"},
	} {
		var sent atomic.Value
		sent.Store("")
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			sent.Store(r.Header.Get("Authorization"))
			_, _ = io.WriteString(w, "[]")
		}))
		env := map[string]string{"RUBATO_SERVER": server.URL, "RUBATO_TOKEN": c.token, "RUBATO_TOKEN_COMMAND": c.command}
		var stderr strings.Builder
		run(t.Context(), []string{"secrets"}, func(name string) string { return env[name] }, nil, io.Discard, &stderr)
		server.Close()
		got := stderr.String()
		if sent.Load() != c.sent || !strings.Contains(got, c.stderr) || strings.Contains(got, "hunter2") {
			t.Errorf("%+v: sent %q: %s", c, sent.Load(), got)
		}
	}
}

func TestTokenCommandRunsAgainAfterItsInterval(t *testing.T) {
	t.Parallel()
	var source tokenCommand
	line := "cd '" + t.TempDir() + "' && printf x >> runs && cat runs"
	for i, want := range []string{"x", "x", "xx"} {
		if i == 2 {
			source.at = source.at.Add(-tokenCommandInterval)
		}
		if got, err := source.get(t.Context(), line); got != want {
			t.Errorf("token %d: %q, %v; want %q", i, got, err, want)
		}
	}
}
