package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// The script of "make results" runs here in a repository whose program only parses its flags, as the real one does.
// The benchmarks have their own tests.
func TestResultsResumeOnTheirCommit(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "bash", "git", "make")
	script, err := filepath.Abs("../results/run.sh")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"Makefile": "build:\n\tinstall -D rubato bin/rubato\nrandom-zones random-fleets bench-peers large-catalog:\n" +
			"region:\n\ttest -z \"$$BUSY\"\n",
		"rubato": "#!/bin/sh\nexec \"$PROGRAM\" \"$@\" --help >/dev/null\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const commit = "git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qam test"
	for _, step := range []struct {
		command, has, lacks string
		fails               bool
	}{
		{command: "git init -q && git add . && " + commit},
		{command: `"$RUN" HEAD edgy`, fails: true, has: "These exist: edge "},
		{command: `"$RUN" HEAD edge 'warm-*'`, has: " warm-call-3: ", lacks: " proxies: "},
		{command: `BUSY=1 "$RUN" HEAD`, fails: true, has: "them: region-1 region-2 region-3\n", lacks: " edge: "},
		{command: "echo broken >Makefile && " + commit},
		{command: `"$RUN" HEAD~`, has: " region-1: ", lacks: " real-deploy: "},
		{command: "cd .cache/results/* && ls real-deploy.txt region-1.txt region-1.failed"},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", step.command)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "RUN="+script, "PROGRAM="+progtest.Rubato(t), "MAKEFLAGS=")
		out, err := cmd.CombinedOutput()
		repeats := step.lacks != "" && strings.Contains(string(out), step.lacks)
		if (err != nil) != step.fails || !strings.Contains(string(out), step.has) || repeats {
			t.Fatalf("%+v: %v\n%s", step, err, out)
		}
	}
}
