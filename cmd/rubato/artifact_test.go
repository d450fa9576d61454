package main

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// Package pack must recognize whatever the commands write, under any name, whole or in parts.
func TestAClustersFilesAreNeverPacked(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	project := filepath.Join(dir, "project")
	in := func(name string) string { return filepath.Join(project, name) }
	rubato := func(args ...string) string {
		var out, errs strings.Builder
		if run(t.Context(), args, func(string) string { return "" }, strings.NewReader(""), &out, &errs) != 0 {
			t.Fatalf("%q: %s", args, &errs)
		}
		return out.String()
	}
	rubato("init", "--out", project)
	rubato("init", "--out", in("nested"), "a=10.0.0.1", "b=10.0.0.2", "c=10.0.0.3")
	rubato("init", "add", "--out", in("nested"), "--unconfined", "--site", "shop", "d=10.0.0.4")
	secrets := rubato("init", "kubernetes", "--out", filepath.Join(dir, "outside"))
	if _, stop := startUp(t, in("state")); stop() != nil {
		t.Fatal("rubato up failed")
	}
	writeSources(t, project, map[string]string{
		"app.py": "def handler(event, context): pass\n", "manifests": secrets,
		"copy-1": string(mustRead(t, in("admin/secrets.key"))), "copy-2": string(mustRead(t, in("admin/tokens.yaml"))),
	})
	if err := errors.Join(
		os.Rename(in("nested/d"), in("machine")), os.Rename(in("state/nodes"), in("a")),
		os.Rename(in("state/zones"), in("b")), os.Rename(in("state/global"), in("c")),
		os.Symlink(filepath.Join(dir, "outside"), in("link")), os.Symlink(project, filepath.Join(dir, "current")),
		os.Symlink("admin/ca.pem", in("trust")),
	); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{project, filepath.Join(dir, "current")} {
		a, err := pack.Open(path, "", "")
		if err != nil {
			t.Fatal(err)
		}
		names, warnings := slices.Sorted(maps.Keys(pack.NamesIn(a.Content))), strings.Join(a.Warnings, "\n")
		if !slices.Equal(names, []string{"app.py", "trust"}) || !strings.Contains(warnings, "trust is a link to a file") {
			t.Errorf("%s: packed %q\n%s", path, names, warnings)
		}
	}
	for _, own := range []string{"admin", "machine", "nested", "state", "state/nats", "a", "link"} {
		if _, err := pack.Layer(in(own)); err == nil || !strings.Contains(err.Error(), "keys or data of a Rubato cluster") {
			t.Errorf("%s: %v", own, err)
		}
	}
}

func TestApplyDoesNotPackItsFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	apply := func(retries string) string {
		writeSources(t, dir, map[string]string{
			"bootstrap": "#!/bin/sh\n", "prod.yaml": "app: own\nfunctions: {f: {path: ., retries: " + retries + "}}",
		})
		out, errs, _ := asTenant(t, "apply-own", "apply", "-f", filepath.Join(dir, "prod.yaml"))
		return out + errs
	}
	apply("1")
	if out := apply("010"); strings.Contains(out, "code:") || !strings.Contains(out, "retries: 1 -> 10\n") {
		t.Errorf("another number of retries:\n%s", out)
	}
	out, errs, _ := asTenant(t, "apply-own", "deploy", "g", dir, "--retries", "010", "-o", "json")
	a, err := pack.Open(dir, "", "")
	if err != nil || !pack.NamesIn(a.Content)["prod.yaml"] || !strings.Contains(out, api.SHA256(a.Content)) ||
		!strings.Contains(out, `"retries": 10`) {
		t.Errorf("deploy: %v\n%s%s", err, out, errs)
	}
}
