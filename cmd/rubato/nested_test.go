package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

func TestNestedCallsRunAsDocumented(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3", "node")
	const page = "guides/nested-calls.md"
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", firstSnippet(t, page, "bash")+`
		rubato deploy front ./front --memory 100; rubato functions front
		rubato deploy front ./front --calls ""; rubato functions front | grep -c "May call" || true
		rubato deploy front ./front --calls worker:live || true`)
	cmd.Dir = t.TempDir()
	writeSources(t, cmd.Dir, map[string]string{
		"worker/app.py": firstSnippet(t, page, "python"), "front/index.mjs": firstSnippet(t, page, "js"),
	})
	cmd.Env = append(os.Environ(), "RUBATO_SERVER="+gateway, "RUBATO_TENANT=snippet-nested")
	out, err := cmd.CombinedOutput()
	for _, want := range []string{`{"sum":6}`, "May call: worker\n", "\n0\n", "without a tenant, version or alias"} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("want %q: %v\n%s", want, err, out)
		}
	}
}
