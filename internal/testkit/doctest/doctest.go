// Package doctest extracts the commands of documentation pages, so that tests can run them as written.
package doctest

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// Blocks returns the bash blocks of a page by section, like "try-it-1" for the first one below "## Try it". Those
// above all sections are "top-1" and so on.
func Blocks(t testing.TB, page string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for section := range strings.SplitSeq("top"+string(text), "\n## ") {
		title, body, _ := strings.Cut(section, "\n")
		if title = strings.ReplaceAll(strings.ToLower(title), " ", "-"); strings.HasPrefix(title, "top#") {
			title = "top"
		}
		n := 0
		for i, part := range strings.Split(body, "\n```") {
			if code, ok := strings.CutPrefix(part, "bash\n"); ok && i%2 == 1 {
				n++
				out[fmt.Sprintf("%s-%d", title, n)] = code + "\n"
			}
		}
	}
	return out
}
