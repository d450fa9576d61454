package main

import (
	"bytes"
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
)

// Runs the README's second quick start line by line, on the cluster of these tests instead of one from `rubato up`.
func TestReadmeQuickStart(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile("(?s)```\n(?:bin/)?rubato up(.*?)```").FindSubmatch(text)
	if found == nil {
		t.Fatal("the README has no block that begins with rubato up")
	}
	env := func(name string) string {
		return map[string]string{"RUBATO_SERVER": gateway, "RUBATO_TENANT": "readme"}[name]
	}
	lines := 0
	for line := range strings.Lines(string(found[1])) {
		line, _, _ = strings.Cut(line, " #")
		words := strings.Fields(strings.ReplaceAll(line, "README.md", "../../README.md"))
		if len(words) == 0 || strings.TrimPrefix(words[0], "bin/") != "rubato" {
			continue // the rest of the first line
		}
		args := words[1:]
		var out, errs bytes.Buffer
		if code := run(context.Background(), args, env, strings.NewReader(""), &out, &errs); code != 0 {
			t.Fatalf("%s: exit code %d\n%s%s", line, code, out.String(), errs.String())
		}
		if args[0] == "explain" && !strings.Contains(out.String(), "readme/wordcount") {
			t.Errorf("explain said %s", out.String())
		}
		lines++
	}
	if lines < 5 {
		t.Errorf("only %d commands were run", lines)
	}
}
