package wire

import (
	"strings"
	"testing"
)

func TestTrimKeepsTheNewestLogs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		entries, bytes int
		want           string
	}{{0, 0, "abcd"}, {4, 0, "abcd"}, {3, 0, "bcd"}, {3, 2500, "cd"}} {
		var l Logs
		for _, id := range "dacb" {
			l.Lines = append(l.Lines, LogLine{ID: string(id), UnixMs: int64(id), Text: strings.Repeat("x", 1000)})
		}
		l.Trim(c.entries, c.bytes)
		got := ""
		for _, line := range l.Lines {
			got += line.ID
		}
		if got != c.want || l.Truncated != (len(got) < 4) {
			t.Errorf("%+v: got %s, truncated: %t", c, got, l.Truncated)
		}
	}
}
