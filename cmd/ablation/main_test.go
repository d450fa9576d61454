//go:build ablation

package main

import (
	"regexp"
	"strings"
	"testing"
)

// The switches are global, so these tests do not run in parallel.
func TestAblation(t *testing.T) {
	cache := t.TempDir()
	ablate := func(args string) (page, progress string, err error) {
		var stdout, stderr strings.Builder
		err = run(t.Context(), append(strings.Fields(args), "--root", "../..", "--cache", cache), &stdout, &stderr)
		return stdout.String(), stderr.String(), err
	}
	const args = "--rules control,response-ratio+urgency,key-copy --workloads routes@0.8 --seeds 3"
	page, progress, err := ablate(args)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`\| response-ratio\+urgency \| routes@0.8 \| \*\*\+\d+ %\*\*`,
		`without:\*\*\n\n- control \(it can change 1 workloads\)\n- key-copy \(it can change 0 workloads\)\n$`,
	} {
		if !regexp.MustCompile(want).MatchString(page) {
			t.Errorf("no %s in\n%s", want, page)
		}
	}
	if again, more, err := ablate(args); err != nil || again != page || more != "" || progress == "" {
		t.Errorf("it does not resume: %v\n%s%s", err, more, again)
	}
	for _, args := range []string{"--rules best", "--workloads none", "--seeds 1"} {
		if _, _, err := ablate(args); err == nil || !strings.Contains(err.Error(), "want") {
			t.Errorf("%s: %v", args, err)
		}
	}
}
