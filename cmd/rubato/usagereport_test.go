package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestNamesStayTextInCSV(t *testing.T) {
	for _, name := range []string{"007", "1e5", "1-2", "true", "mar-1", "dec2026", "=1+1", "+1", "-1", "@a", "\tx"} {
		if got := cellText(name); got != "'"+name {
			t.Errorf("%q becomes %q", name, got)
		}
	}
	for name, want := range map[string]string{
		"": "", "acme": "acme", "edge-1": "edge-1", "marketing-2": "marketing-2", "model:a;=1+1": "model:a;'=1+1",
	} {
		if got := cellText(name); got != want {
			t.Errorf("%q becomes %q, want %q", name, got, want)
		}
	}
}

func TestIncompleteUsageIsPrintedAndFails(t *testing.T) {
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page := `{"month": "2026-12", "rows": [{"tenant": "007", "site": "hub", "stored_bytes": 5}], "next": "a&b",
			"included": [{"zone": "eu", "until_ms": 1000}], "missing": [{"message": "zone shop has no record"}]}`
		if r.URL.RawQuery == "after=a%26b&month=2026-12" {
			page = `{"rows": [{"tenant": "acme", "function": "f", "zone": "eu", "calls": 2, "gb_seconds": 1e-6}]}`
		}
		_, _ = w.Write([]byte(page))
	}))
	defer gateway.Close()
	var stdout, stderr strings.Builder
	code := run(t.Context(), []string{"usage", "-o", "csv", "--server", gateway.URL}, func(string) string { return "" },
		nil, &stdout, &stderr)
	const rows = "\n2026-12,'007,,,hub,0,0,0,5,0\n2026-12,acme,f,eu,,2,0,0.000001,0,0\n"
	if code != 1 || !strings.HasSuffix(stdout.String(), rows) ||
		!strings.Contains(stderr.String(), "until 1970-01-01T00:00:01Z") ||
		!strings.Contains(stderr.String(), "incomplete: zone shop has no record") {
		t.Errorf("exit code %d\n%s%s", code, &stdout, &stderr)
	}
}
