package daemons_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/sandbox/attached/servertest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

const (
	boardFile   = "../../deploy/grafana/board.json"
	alertsFile  = "../../deploy/grafana/alerts.yaml"
	metricsPage = "../../docs/reference/metrics.md"
	guidePage   = "../../docs/guides/monitoring.md"
)

func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

var (
	metricRE = regexp.MustCompile(`(rubato_\w+)(?:\{([^}]*)\})?`)
	// a label, and its value if there is one: code, code="ok" or code=~"ok|internal"
	labelRE = regexp.MustCompile(`(\w+)(?:[=!~]+"([^"]*)")?`)
	// labels beside metrics: by (zone, code), on(zone), {{zone}} or {{ $labels.zone }}
	shownRE = regexp.MustCompile(`\b(?:by|on) ?\(([^)]*)\)|\{\{ ?(?:\$labels\.)?(\w+) ?\}\}`)
)

// The board, the alerts and the page about metrics name only what daemons export, and the page names all of it.
func TestMetricsThatAreNamedExist(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	exported := map[string]map[string][]string{} // metric, label, values
	labels := map[string]bool{"instance": true}  // Prometheus adds it
	for line := range strings.SplitSeq(scraped(ctx, t), "\n") {
		m := metricRE.FindStringSubmatch(line)
		if m == nil || strings.HasPrefix(line, "#") {
			continue
		}
		for _, name := range []string{m[1], strings.TrimSuffix(m[1], "_count")} { // the page names histograms
			if exported[name] == nil {
				exported[name] = map[string][]string{}
			}
			for _, l := range labelRE.FindAllStringSubmatch(m[2], -1) {
				exported[name][l[1]] = append(exported[name][l[1]], l[2])
				labels[l[1]] = true
			}
		}
	}
	for _, file := range []string{boardFile, alertsFile, metricsPage, guidePage} {
		text := strings.ReplaceAll(read(t, file), `\"`, `"`)
		for _, m := range metricRE.FindAllStringSubmatch(text, -1) {
			has := exported[m[1]]
			if has == nil {
				t.Errorf("%s names %s, which no daemon exports", file, m[1])
				continue
			}
			for _, l := range labelRE.FindAllStringSubmatch(m[2], -1) {
				for value := range strings.SplitSeq(l[2], "|") {
					if has[l[1]] == nil || value != "" && value[0] != '$' && !slices.Contains(has[l[1]], value) {
						t.Errorf("%s has %s, but no daemon exports such a label", file, m[0])
					}
				}
			}
		}
		for _, m := range shownRE.FindAllStringSubmatch(text, -1) {
			for l := range strings.SplitSeq(m[1]+m[2], ", ") {
				if !labels[l] {
					t.Errorf("%s has %s, but no metric has this label", file, m[0])
				}
			}
		}
	}
	page := read(t, metricsPage)
	for name := range exported {
		if !regexp.MustCompile("_(bucket|sum|count)$").MatchString(name) && !strings.Contains(page, "`"+name) {
			t.Errorf("%s does not describe %s", metricsPage, name)
		}
	}
	page = read(t, "../../docs/guides/troubleshooting.md")
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(read(t, alertsFile), -1) {
		if !strings.Contains(page, "`"+m[1]+"`") {
			t.Errorf("docs/guides/troubleshooting.md does not say what to do about the alert %s", m[1])
		}
	}
}

// deployWithS3 deploys a function with an S3 store and a concurrency limit, since only these have all metrics.
func deployWithS3(ctx context.Context, t *testing.T, url string) {
	t.Helper()
	const code = "#!/bin/sh\n"
	f := client.Function{
		Name: "f", Runtime: api.RuntimeProcess, Artifact: api.SHA256([]byte(code)), S3: "minio",
		WithMaxRunning: new(1),
	}
	c, err := client.New([]string{url})
	must(t, err)
	open := func() (io.Reader, error) { return strings.NewReader(code), nil }
	must(t, c.PutArtifact(ctx, f.Artifact, int64(len(code)), open))
	_, err = c.Deploy(ctx, f, "")
	must(t, err)
}

// scrapedDemand returns the metrics with the wanted nodes, and then those with a call for which no node is left.
func scrapedDemand(ctx context.Context, t *testing.T, c *client.Client, url string) (text string) {
	t.Helper()
	await := func(path, pattern string) {
		polltest.Until(t, path+" has "+pattern, func() bool {
			got := scrapeURL(ctx, t, url+path)
			if !regexp.MustCompile(pattern).MatchString(got) {
				return false
			}
			text += got
			return true
		})
	}
	await("/metrics", "rubato_zone_wanted_nodes")
	must(t, c.Drain(ctx, "", "edge-n1", nil))
	must(t, c.Drain(ctx, "", "edge-n2", nil))
	polltest.Until(t, "the class is gone", func() bool {
		return !strings.Contains(scrapeURL(ctx, t, url+"/metrics"), "wanted_nodes")
	})
	_, err := c.InvokeAsync(ctx, client.Invocation{Function: "breakable"})
	must(t, err)
	await("/metrics", `rubato_zone_async_backlog.* 1\n`)
	await("/v1/metrics", `rubato_zone_unplaceable_calls\{needs="\d+ MB"`)
	if strings.Contains(scrapeURL(ctx, t, url+"/metrics"), "unplaceable") {
		t.Error("tenants' text is served without a token")
	}
	return text
}

func scrapeURL(ctx context.Context, t *testing.T, url string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	must(t, err)
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v: %.500s", url, resp.Status, err, b)
	}
	return string(b)
}

// scraped returns all metrics of a scheduler and a coordinator.
func scraped(ctx context.Context, t *testing.T) string {
	t.Helper()
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zones, o.Nodes, o.Schedulers, o.Zone.Gateway.Auth = o.Zones[:1], 2, 1, "off"
	server := servertest.Ollama(t, servertest.Model{Name: "m"}) // its model is also a function
	o.Attach, o.Zone.Models.Callers = []daemons.Attachment{{URL: server.URL, MemoryMB: 1024}}, []string{"*"}
	cl := startCluster(ctx, t, o)
	defer down(t, cl)
	chat := chatter{t, ctx, cl.GatewayURL("edge")}
	chat.want(servertest.Word, chatPath, chatBody("m", "hi", false))
	chat.untilHas("/v1/llm", "output_tokens", true)
	deployWithS3(ctx, t, cl.GatewayURL("edge"))
	c, err := client.New(cl.GatewayURLs())
	must(t, err)
	breakNode(ctx, t, c)
	polltest.Until(t, "the metrics have the failing node", func() bool {
		return len(cl.Zones[0].Daemon.FailingNodes()) > 0
	})
	polltest.Until(t, "the coordinator has a digest", func() bool {
		zones := cl.Globals[0].Daemon.Zones(ctx)
		return len(zones) > 0 && zones[0].HasDigest
	})
	w := httptest.NewRecorder()
	for _, daemon := range []prometheus.Gatherer{cl.Globals[0].Metrics(), cl.Nodes[0].Metrics()} {
		promhttp.HandlerFor(daemon, promhttp.HandlerOpts{}).
			ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	}
	text := w.Body.String() + scrapedSources(api.SourceStatus{Zone: "edge", Tenant: "t", Name: "s"})
	for _, path := range []string{"/metrics", "/v1/metrics"} {
		text += scrapeURL(ctx, t, cl.GatewayURL("edge")+path)
	}
	return text + scrapedDemand(ctx, t, c, cl.GatewayURL("edge"))
}

// Prometheus can read the alerts, the queries of the board and the examples, and the alerts fire when they should.
func TestPrometheusReadsTheRules(t *testing.T) {
	t.Parallel()
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		needtest.Lacks(t, "promtool is not installed (Debian's package prometheus has it)")
	}
	dir := t.TempDir()
	run := func(text string, args ...string) {
		t.Helper()
		if text != "" {
			args = append(args, filepath.Join(dir, "file.yaml"))
			if err := os.WriteFile(args[len(args)-1], []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if out, err := exec.CommandContext(t.Context(), promtool, args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s\n%s", args, err, out, text)
		}
	}
	run("", "check", "rules", alertsFile)
	run("", "test", "rules", "../../deploy/grafana/alerts_test.yaml")

	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(read(t, boardFile)), &board); err != nil {
		t.Fatal(err)
	}
	rules := "groups:\n- name: board\n  rules:\n"
	for i, p := range board.Panels {
		for j, target := range p.Targets {
			expr := strings.NewReplacer("$__rate_interval", "5m", "$__range", "1h").Replace(target.Expr)
			rules += fmt.Sprintf("  - {record: panel%d_%d, expr: %q}\n", i, j, expr)
		}
	}
	run(rules, "check", "rules")

	examples := 0
	for i, part := range strings.Split(read(t, guidePage), "\n```") {
		if example, ok := strings.CutPrefix(part, "yaml\n"); ok && i%2 == 1 {
			run(example+"\n", "check", "config", "--syntax-only")
			examples++
		}
	}
	if examples == 0 {
		t.Errorf("%s has no Prometheus configuration", guidePage)
	}
}

func TestAutoscalersWindowHasTwoScrapes(t *testing.T) {
	find := func(page, pattern string) time.Duration {
		text, err := os.ReadFile(page)
		match := regexp.MustCompile(pattern).FindSubmatch(text)
		if match == nil {
			t.Fatalf("%s lacks %s: %v", page, pattern, err)
		}
		d, err := time.ParseDuration(string(match[1]))
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	interval := find(guidePage, `job_name: rubato\s+scrape_interval: (\w+)`)
	window := find("../../docs/guides/autoscaling.md", `wanted_nodes\{.*\}\[(\w+)\]`)
	if window < 2*interval {
		t.Errorf("the query reads %v of a metric that is scraped every %v", window, interval)
	}
}
