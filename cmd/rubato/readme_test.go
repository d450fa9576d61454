package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// Runs the README's quick start in a shell, on the cluster of these tests instead of one from `rubato up`. It is not
// parallel: tail and explain show the zone's latest decisions, which would be those of other tests.
func TestReadmeQuickStart(t *testing.T) {
	needtest.Programs(t, "python3")
	text, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile("(?s)```\nbin/rubato up[^\n]*\n(.*?)```").FindSubmatch(text)
	if found == nil {
		t.Fatal("the README has no block that begins with bin/rubato up")
	}
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{"README.md": string(text), "bin/.keep": ""})
	if err := os.Symlink(progtest.Rubato(t), filepath.Join(dir, "bin/rubato")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", string(found[1]))
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "RUBATO_SERVER="+gateway, "RUBATO_TENANT=readme")
	out, err := cmd.CombinedOutput()
	for _, want := range []string{"Hello, Ada!", `"total":`, "readme/wordcount"} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("%v; want %s in\n%s", err, want, out)
		}
	}
}
