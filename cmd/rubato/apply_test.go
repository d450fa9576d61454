package main

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

const schemaFile = "../../docs/reference/app.schema.json"

func mustRead(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The published schema is a part of the command reference, and is updated with it.
func TestCommandReferenceHasTheSchemaOfApply(t *testing.T) {
	var want bytes.Buffer
	if err := printSchema(&want); err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(schemaFile, want.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(mustRead(t, schemaFile), want.Bytes()) {
		t.Errorf("%s is stale: run %s", schemaFile, referenceCommand)
	}
}

func TestApplyHasAKeyForEveryFlag(t *testing.T) {
	type entry struct {
		AdditionalProperties struct{ Properties map[string]any }
	}
	var schema struct {
		Properties struct{ Functions, Schedules, Sources entry }
	}
	if err := json.Unmarshal(mustRead(t, schemaFile), &schema); err != nil {
		t.Fatal(err)
	}
	root := newRoot(func(string) string { return "" })
	// A rollout covers the whole application, so its flags are no keys of a function. Neither are
	// confirmations.
	notOfFunctions := []string{"reset", "waves", "bake", "wave-timeout",
		"atomic", "slow-margin", "ignore-zone", "keep-aliases"}
	for _, c := range []struct {
		command, section, argument string
		keys                       map[string]any
		without                    []string
	}{
		{"deploy", "functions", "path", schema.Properties.Functions.AdditionalProperties.Properties, notOfFunctions},
		{"schedule add", "schedules", "cron", schema.Properties.Schedules.AdditionalProperties.Properties, nil},
		{"source add", "sources", "topics", schema.Properties.Sources.AdditionalProperties.Properties, []string{"paused"}},
	} {
		cmd, _, err := root.Find(strings.Fields(c.command))
		if err != nil {
			t.Fatal(err)
		}
		want := []string{c.argument}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !isConnectionFlag(f) && f.Name != "output" && !slices.Contains(c.without, f.Name) {
				want = append(want, f.Name)
			}
		})
		slices.Sort(want)
		if got := slices.Sorted(maps.Keys(c.keys)); !slices.Equal(got, want) {
			t.Errorf("the schema's %s have the keys\n%v, but rubato %s has\n%v", c.section, got, c.command, want)
		}
		for _, key := range want {
			text := "app: a\n" + c.section + ":\n  f:\n    " + key + ": true\n"
			err := manifest.Parse("f", []byte(text), nil).Err()
			if err != nil && strings.Contains(err.Error(), "unknown key") {
				t.Error(err)
			}
		}
	}
}

func TestApplySchemaAgreesWithTheParser(t *testing.T) {
	schema, err := jsonschema.NewCompiler().Compile(schemaFile) // also checks it against the metaschema
	if err != nil {
		t.Fatal(err)
	}
	const function = "app: a\nfunctions:\n  f:\n    path: f\n    "
	for text, valid := range map[string]bool{
		string(mustRead(t, "../../examples/shop/app.yaml")): true,
		firstSnippet(t, "guides/applications.md", "yaml"):   true,

		function + "public: ${A}\n    min-warm: ${B}\n    share: 0.${B}\nvariables: {A: true, B: 9}": true,

		"app: a\nsources: {s: {broker: b, function: f, topic: t, batch-size: 5}}": true,
		"app: a\nsources: {s: {broker: b, function: f, topic: t, topics: [u]}}":   false,
		"app: a\nsources: {s: {broker: b, function: f}}":                          false,

		"app: a\nvariables: {A: [b]}":        false,
		"app: a\nvariables: {a-b: c}":        false,
		"app: a":                             true,
		function + "memory: 256":             true,
		function + "max-running: none":       true,
		function + "env: [A=b]":              true,
		function + "memroy: 256":             false,
		function + "public: maybe":           false,
		function + "image: nginx":            false,
		function + "env: {A: [b]}":           false,
		"functions: {}":                      false,
		"app: a\nfunctions: {f: {}}":         false,
		"app: a\nschedules: {s: {cron: a}}":  false,
		"app: a\nsecrets: {PASSWORD: horse}": false,
	} {
		var doc any
		if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
			t.Fatal(err)
		}
		bySchema := schema.Validate(doc)
		byParser := manifest.Parse("f", []byte(text), nil).Err()
		if (bySchema == nil) != valid || (byParser == nil) != valid {
			t.Errorf("want valid=%v:\n%s\nschema: %v\nparser: %v", valid, text, bySchema, byParser)
		}
	}
}

// A checkout in another place, with other file times, sends only GET requests.
func TestApplyChangesNothingTheSecondTime(t *testing.T) {
	t.Parallel()
	target, err := url.Parse(gateway)
	if err != nil {
		t.Fatal(err)
	}
	var writes atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			writes.Add(1)
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	defer proxy.Close()
	files := map[string]string{"f/bootstrap": "#!/bin/sh\n", "lib/data": "x", "vars.env": "A=b\n", "app.yaml": `
app: twice
functions:
  zip: {path: f, layer: lib, env-file: vars.env, tag: [ssd, ssd], share: 0.9, deadline: 1s, on-failure: program}
  program: {path: ` + function + `, max-running: 0, retries: 1, on-failure: zip}
  server: {path: f, command: ./bootstrap, single-server: true, network: host, no-check: true}
  example: {example: sleep}
schedules:
  yearly: {cron: "@yearly", function: example, payload: {ms: 1}}
`}
	for i := range 2 {
		dir := t.TempDir()
		writeSources(t, dir, files)
		for name := range files {
			if err := os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Now().AddDate(-i, 0, 0)); err != nil {
				t.Fatal(err)
			}
		}
		var out strings.Builder
		args := []string{"apply", "-f", dir, "--server", proxy.URL, "--tenant", "apply-twice"}
		code := run(t.Context(), args, func(string) string { return "" }, strings.NewReader(""), &out, &out)
		if n := writes.Swap(0); code != 0 || i == 1 && (n > 0 || out.String() != "twice is up to date\n") {
			t.Fatalf("run %d: exit code %d, %d writes:\n%s", i+1, code, n, &out)
		}
	}
}

func TestApplyAsksOnATerminal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{"app.yaml": "app: ask\nfunctions: {f: {example: noop}}"})
	for _, c := range []struct{ typed, want string }{{"\n", "canceled"}, {"Y\n", "done: create function f"}} {
		tty, keyboard := terminal(t)
		if _, err := io.WriteString(keyboard, c.typed); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		args := []string{"apply", "-f", dir, "--server", gateway, "--tenant", "apply-asks"}
		run(t.Context(), args, func(string) string { return "" }, tty, &out, &out)
		if err := tty.Close(); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); !strings.Contains(got, "[y/N]") || !strings.Contains(got, c.want) {
			t.Errorf("typed %q, want %q:\n%s", c.typed, c.want, got)
		}
	}
}

// Runs the guide's bash blocks in one shell, with the port of a new "rubato up". The lines of its text blocks must
// appear in the output, in their order; "..." stands for anything.
func TestApplicationsGuide(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3", "curl")
	at, stop := startUp(t, filepath.Join(t.TempDir(), "data"))
	defer func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	}()
	withPort := strings.NewReplacer(":7070", at[strings.LastIndex(at, ":"):]).Replace
	dir := t.TempDir()
	shop := filepath.Join(dir, "examples", "shop")
	if err := os.CopyFS(shop, os.DirFS("../../examples/shop")); err != nil {
		t.Fatal(err)
	}
	writeSources(t, shop, map[string]string{"app.yaml": withPort(string(mustRead(t, filepath.Join(shop, "app.yaml"))))})
	var script, want string
	guide := string(mustRead(t, "../../docs/guides/applications.md"))
	for _, block := range regexp.MustCompile("(?s)```(bash|text)\n(.*?)```").FindAllStringSubmatch(guide, -1) {
		if block[1] == "bash" {
			script += withPort(block[2])
		} else {
			want += block[2]
		}
	}
	cmd := exec.CommandContext(t.Context(), "timeout", "120", "bash", "-euc", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "RUBATO_SERVER="+at, "no_proxy=*")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	rest := string(out)
	for _, part := range regexp.MustCompile(`\n|\.\.\.`).Split(want, -1) {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Fatalf("the guide has %q, which is missing or earlier in the output:\n%s", part, out)
		}
	}
}
