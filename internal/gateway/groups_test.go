package gateway

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestLinesOfABatch(t *testing.T) {
	const want = `["{\"a\":1}" "2"]`
	for body, want := range map[string]string{
		"{\"a\":1}\n2":                           want,
		"\xef\xbb\xbf{\"a\":1}\r\n\r\n 2 \r\n":   want,
		"\xff\xfe2\x00\r\x00\n\x00":              `["2"]`,
		"1\n\n[\n2]":                             "line 3 is not JSON",
		"\"caf\xe9\"":                            "line 1 is not JSON in UTF-8",
		" \n":                                    "no lines",
		strings.Repeat("1\n", api.MaxMapLines+1): "more than 10000 lines",
	} {
		lines, err := splitLines([]byte(body))
		if got := fmt.Sprintf("%q %v", lines, err); !strings.Contains(got, want) {
			t.Errorf("%.20q: %.200s, want %s", body, got, want)
		}
	}
}

func FuzzSplitLines(f *testing.F) {
	f.Add([]byte("{}\r\n\n1"))
	f.Fuzz(func(t *testing.T, body []byte) {
		lines, _ := splitLines(body)
		for _, line := range lines {
			if !json.Valid(line) {
				t.Errorf("accepted %q", line)
			}
		}
	})
}
