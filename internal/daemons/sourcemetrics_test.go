package daemons_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons"
)

// scrapedSources returns the metrics of a leader with these sources.
func scrapedSources(all ...api.SourceStatus) string {
	reg, w := prometheus.NewRegistry(), httptest.NewRecorder()
	reg.MustRegister(daemons.SourceMetrics(func(string) []api.SourceStatus { return all }))
	promhttp.HandlerFor(reg, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	return w.Body.String()
}

func TestMetricsOfSources(t *testing.T) {
	t.Parallel()
	if got := scrapedSources(); strings.Contains(got, "rubato_source_") {
		t.Errorf("without sources:\n%s", got)
	}
	got := scrapedSources(api.SourceStatus{
		Zone: "z", Tenant: "t", Name: "s", State: api.SourceBackoff, Lag: 2, Delivered: 3, FailedCalls: 4, DeadLetters: 5,
		FailingKeys: 6, SpoolBytes: 7, SpoolFull: true,
	}, api.SourceStatus{Zone: "z", Tenant: "u", Name: "s", State: api.SourceStarting, Lag: -1})
	const labels = `{source="s",tenant="t",zone="z"} `
	for _, want := range []string{
		`state{source="s",state="backoff",tenant="t",zone="z"} 1`, `state{source="s",state="running",tenant="t",zone="z"} 0`,
		`state{source="s",state="starting",tenant="u",zone="z"} 1`, "lag_messages" + labels + "2",
		"delivered_messages_total" + labels + "3", "failed_calls_total" + labels + "4", "dead_letters_total" + labels + "5",
		"failing_keys" + labels + "6", "spool_bytes" + labels + "7", "spool_full" + labels + "1",
	} {
		if !strings.Contains(got, "rubato_source_"+want+"\n") {
			t.Errorf("%s is missing in:\n%s", want, got)
		}
	}
	if strings.Count(got, "rubato_source_lag_messages{") != 1 {
		t.Errorf("an unknown lag is exported:\n%s", got)
	}
}
