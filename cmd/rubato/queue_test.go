package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// runAgainst runs a command that must succeed, and returns its output.
func runAgainst(t *testing.T, gateway http.HandlerFunc, line string) string {
	t.Helper()
	server := httptest.NewServer(gateway)
	defer server.Close()
	var out strings.Builder
	args := append(strings.Fields(line), "--server", server.URL)
	if code := run(t.Context(), args, func(string) string { return "" }, strings.NewReader(""), &out, &out); code != 0 {
		t.Fatalf("%s: exit code %d: %s", line, code, &out)
	}
	return out.String()
}

func TestBulkCancellationWaitsForTheRemoval(t *testing.T) {
	pages := []string{`{"canceling": 7}`, `{"incomplete": true}`, `{"canceling": 2}`, `{"total": 1}`}
	var methods []string
	out := runAgainst(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, pages[len(methods)])
		methods = append(methods, r.Method)
	}, "cancel --function f")
	if !strings.HasSuffix(out, "canceled 7 calls\n") || fmt.Sprint(methods) != "[DELETE GET GET GET]" {
		t.Errorf("printed %q after %v", out, methods)
	}
}

func TestLettersAreResentTogetherUnlessALimitPromisesOrder(t *testing.T) {
	for function, concurrent := range map[string]bool{`{}`: true, `{"controls": {"max_running": 1}}`: false} {
		var once sync.Once
		second, overtaken := make(chan struct{}), false
		runAgainst(t, func(w http.ResponseWriter, r *http.Request) {
			body := `{"id": "new"}`
			switch r.URL.Path {
			case "/v1/functions/f":
				body = function
			case "/v1/dead-letters":
				body = `{"dead_letters": [{"id": "a", "function": "f"}, {"id": "b", "function": "f"}]}`
			case "/v1/dead-letters/a/resend":
				select {
				case <-second:
					overtaken = true
				case <-time.After(time.Second):
				}
			default:
				once.Do(func() { close(second) })
			}
			_, _ = io.WriteString(w, body)
		}, "dead-letters resend --function f")
		if overtaken != concurrent {
			t.Errorf("function %s: the second letter overtook the first: %v", function, overtaken)
		}
	}
}

func TestGroupIsResentFromTheInsideOut(t *testing.T) {
	var resent []string
	runAgainst(t, func(w http.ResponseWriter, r *http.Request) {
		body := `{"id": "batch", "zone": "z"}`
		if r.URL.Path == "/v1/zones/z/dead-letters" && r.URL.Query().Get("group") == "batch" {
			body = `{"dead_letters": [{"id": "report", "groups": ["batch"], "after": "batch"},
				{"id": "join", "groups": ["batch", "doc"], "after": "doc"}, {"id": "page", "groups": ["batch", "doc"]}]}`
		} else if r.Method == http.MethodPost {
			resent = append(resent, strings.Split(r.URL.Path, "/")[5])
		}
		_, _ = io.WriteString(w, body)
	}, "dead-letters resend --group batch")
	if fmt.Sprint(resent) != "[page join report]" {
		t.Errorf("resent %v", resent)
	}
}
