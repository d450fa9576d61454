package main

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// Nodes measure what calls use, and people see it: for one function, and for the whole zone.
func TestMeasurementsReachPeople(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RUBATO_SERVER": gateway, "RUBATO_TENANT": "measured"}
	rubato := func(args ...string) string {
		t.Helper()
		var out strings.Builder
		if code := run(t.Context(), args, func(k string) string { return env[k] }, strings.NewReader(""), &out, &out); code != 0 {
			t.Fatalf("%v: exit code %d: %s", args, code, &out)
		}
		return out.String()
	}
	metrics := func() string {
		t.Helper()
		answer, err := http.Get(gateway + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	rubato("deploy", "echo", function)
	rubato("invoke", "echo", "hello")
	until := func(what string, see func() string, want string) {
		t.Helper()
		polltest.NoError(t, what, func() error {
			if got := see(); !regexp.MustCompile(want).MatchString(got) {
				return fmt.Errorf("%s; want %s", got, want)
			}
			return nil
		})
	}
	until("function", func() string { return rubato("functions", "echo") }, `CPU SHARE\n1 +[1-9]\d* MB +[1-9]\d* MB `)
	until("zone", metrics, `rubato_zone_memory_used_bytes\{[^}]*\} [1-9]`)
}
