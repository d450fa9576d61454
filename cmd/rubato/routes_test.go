package main

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"
)

// The secret travels from the coordinators to the gateway, and templates from there to the leader and back.
func TestRoutesOfADeployedFunction(t *testing.T) {
	t.Parallel()
	rubato := func(args ...string) string {
		var out strings.Builder
		args = append(args, "--server", gateway, "--tenant", "routes")
		if code := run(t.Context(), args, func(string) string { return "" }, strings.NewReader(""), &out, &out); code != 0 {
			t.Fatal(out.String())
		}
		return out.String()
	}
	rubato("deploy", "crm", function, "--affinity-from", "path:2")
	want := regexp.MustCompile(`(?m)^ROUTE +CALLS +PREDICTED MS +AFTER A KEY MISS\nGET /users/\* +\d+ +[\d.]+ +[\d.]+$`)
	for deadline := time.Now().Add(time.Minute); ; { // until the model has learned from a call
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, gateway+"/function/crm.routes/users/17", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		out := rubato("functions", "crm")
		if want.MatchString(out) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(out)
		}
	}
}
