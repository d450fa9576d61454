package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/examples/inputs"
)

// TestExamplesCanBeCalledAsListed deploys every example and makes the call that `rubato examples` shows.
func TestExamplesCanBeCalledAsListed(t *testing.T) {
	t.Parallel()
	picture := filepath.Join(t.TempDir(), "picture.jpg")
	if err := os.WriteFile(picture, inputs.JPEG(1, 60, 40), 0o600); err != nil {
		t.Fatal(err)
	}
	env := func(name string) string {
		return map[string]string{"RUBATO_SERVER": gateway, "RUBATO_TENANT": "examples"}[name]
	}
	rubato := func(args ...string) string {
		t.Helper()
		var out, errs bytes.Buffer
		if code := run(context.Background(), args, env, strings.NewReader(""), &out, &errs); code != 0 {
			t.Errorf("rubato %q: exit code %d: %s", args, code, &errs)
		}
		return out.String()
	}
	rubato("put", "KEY", picture)
	specs, err := functions.List()
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"wordcount": `"total":`, "gzip": `"compressed_bytes":`, "thumbnail": `{"width":60,"height":40,`,
		"matmul": `{"n":200,"checksum":`, "jsonround": `{"any":"JSON"}`, "htmlrender": "<h1>Title</h1>", "upper": "HELLO",
		"search": `"cached":false`, "orders": `"statusCode":200`,
	}
	for _, s := range specs {
		rubato("deploy", "--example", s.Name)
		if out := rubato(append([]string{"invoke", s.Name}, words(s.Call)...)...); !strings.Contains(out, want[s.Name]) {
			t.Errorf("%s: %.200q", s.Name, out)
		}
	}
}

// words splits a command line as a shell does, where only the first argument may be in single quotes.
func words(line string) []string {
	if quoted, rest, ok := strings.Cut(strings.TrimPrefix(line, "'"), "'"); ok {
		return append([]string{quoted}, strings.Fields(rest)...)
	}
	return strings.Fields(line)
}
