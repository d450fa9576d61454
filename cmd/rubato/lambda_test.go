package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// Runs the first commands of docs/guides/functions.md as they are written, in the directory of a function that
// somebody has.
func TestLambdaFunctionsRunAsDocumented(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/guides/functions.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Deploy a Lambda function\n")
	section, _, _ = strings.Cut(section, "\n## ")
	// The commands of a language are in the first block after its name. Languages can share a block.
	var found [][]string
	language := regexp.MustCompile(`(?s)^\*\*([A-Za-z.]+)\*\*.*?` + "```bash\n(.*?)```")
	for i := range section {
		if f := language.FindStringSubmatch(section[i:]); f != nil {
			found = append(found, f)
		}
	}
	if len(found) != 3 {
		t.Fatalf("%d languages, want 3", len(found))
	}
	for _, f := range found {
		t.Run(f[1], func(t *testing.T) {
			t.Parallel()
			lang := map[string]struct{ folder, command string }{
				"Go": {"go", "go"}, "Python": {"python", "python3"}, "Node.js": {"node", "node"},
			}[f[1]]
			needtest.Programs(t, lang.command)
			if n := strings.Count(f[2], "\n"); n != 3 {
				t.Errorf("%d commands, want 3", n)
			}
			dir := t.TempDir()
			if err := os.CopyFS(dir, os.DirFS(filepath.Join("testdata/lambda", lang.folder))); err != nil {
				t.Fatal(err)
			}
			if lang.folder == "go" {
				module(t, dir)
			}
			cmd := exec.CommandContext(t.Context(), "bash", "-euxc", f[2])
			cmd.Dir = dir
			// With these flags, the build reuses the packages that buildFunction has compiled, and needs no network.
			cmd.Env = append(os.Environ(), "RUBATO_SERVER="+gateway, "RUBATO_TENANT=docs-"+lang.folder,
				"GOFLAGS=-trimpath -ldflags=-s", "GOPROXY=off")
			out, err := cmd.CombinedOutput()
			if err != nil || !strings.Contains(string(out), `"hello you"`) {
				t.Fatalf("%v\n%s", err, out)
			}
			if strings.Contains(f[2], "logs") && !strings.Contains(string(out), "greeting you") {
				t.Errorf("no logs\n%s", out)
			}
		})
	}
}

// module gives dir a go.mod with the versions of this project, which are on this machine.
func module(t *testing.T, dir string) {
	t.Helper()
	own, err := os.ReadFile("../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	version := regexp.MustCompile(`github.com/aws/aws-lambda-go v\S+`).Find(own)
	sums, err := os.ReadFile("../../go.sum")
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("module hello\n\ngo 1.27\n\nrequire %s\n", version)
	for name, text := range map[string][]byte{"go.mod": []byte(text), "go.sum": sums} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
