package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/client"
)

// onTerminal runs a command line at a terminal and returns what the terminal got.
func onTerminal(t *testing.T, args ...string) (out string, code int) {
	t.Helper()
	tty, end := terminal(t)
	read := make(chan []byte, 1)
	go func() { b, _ := io.ReadAll(end); read <- b }() // ends with an error when the terminal is closed
	code = run(t.Context(), args, func(string) string { return "" }, strings.NewReader(""), tty, tty)
	if err := tty.Close(); err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(<-read), "\r\n", "\n"), code // the terminal adds the \r
}

// chatty is a gateway that puts text everywhere. Who follows logs gets an error the second time.
func chatty(text string) http.Handler {
	mux := http.NewServeMux()
	answer := func(path string, status int, v any) {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			_ = json.NewEncoder(w).Encode(v)
		})
	}
	raw := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = io.WriteString(w, text)
	}
	failed := client.State{ID: "x", State: "done", Code: api.CodeFunction, Message: text}
	answer("/v1/functions", http.StatusOK, []client.Function{{Name: text}})
	answer("/v1/functions/f", http.StatusOK, client.Function{})
	answer("/v1/functions/broken/invoke", http.StatusBadGateway, failed)
	answer("/v1/invocations/broken", http.StatusOK, failed)
	mux.HandleFunc("/v1/functions/f/invoke", raw)
	mux.HandleFunc("/v1/objects/k", raw)
	mux.HandleFunc("/v1/invocations/x", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Accept") == "application/octet-stream" {
			raw(w, r)
			return
		}
		_, _ = io.WriteString(w, `{"id": "x", "state": "done"}`)
	})
	var asked atomic.Int32
	mux.HandleFunc("/v1/logs", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("last") == strconv.Itoa(client.MaxLogEntries) && asked.Add(1) > 1 {
			http.NotFound(w, r)
			return
		}
		_ = json.NewEncoder(w).Encode(wire.Logs{Lines: []wire.LogLine{{ID: "i1", Node: "n", Text: text + "\n"}}})
	})
	return mux
}

// Callers decide what a function prints and answers. It must not control the terminal of whoever looks at it, and not
// look like a heading between two outputs. A pipe gets it unchanged.
func TestTerminalShowsControlCharacters(t *testing.T) {
	t.Parallel()
	const sent, shown = "a\x1b[2J\u009b1A\x7f\tb\n== i2 on n", `a\x1b[2J\x9b1A\x7f` + "\tb\n== i2 on n"
	indented := "\n  " + strings.ReplaceAll(shown, "\n", "\n  ") + "\n"
	for _, c := range []struct {
		line, want string
		code       int
	}{
		{"logs f", indented, 0}, {"logs f --follow", indented, 1}, {"invoke f", shown, 0}, {"result x", shown, 0},
		{"get k", shown, 0}, {"invoke broken", "rubato: " + shown, 3}, {"result broken", "rubato: " + shown, 3},
		{"functions", `a\x1b[2J`, 0},
	} {
		t.Run(c.line, func(t *testing.T) {
			t.Parallel()
			gateway := httptest.NewServer(chatty(sent))
			defer gateway.Close()
			args := append(strings.Fields(c.line), "--server", gateway.URL)
			out, code := onTerminal(t, args...)
			if code != c.code || !strings.Contains(out, c.want) {
				t.Errorf("exit code %d, want %d; the terminal got %q, want %q in it", code, c.code, out, c.want)
			}
			if c.code != 0 {
				return
			}
			var pipe strings.Builder
			run(t.Context(), args, func(string) string { return "" }, strings.NewReader(""), &pipe, &pipe)
			want := sent
			if c.line == "functions" { // a row of a table is one line
				want = strings.ReplaceAll(sent, "\n", " ")
			}
			if !strings.Contains(pipe.String(), want) {
				t.Errorf("the pipe got %q, want %q in it", &pipe, want)
			}
		})
	}
}
