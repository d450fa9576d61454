//go:build integration

package chaos

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

const batchDocuments, batchPages = 40, 4

// batchCode reports each step to a ledger, whose response can make it fail.
const batchCode = `import json, os, time, urllib.request

def post(url, value, headers={}):
    urllib.request.urlopen(urllib.request.Request(url, json.dumps(value).encode(), headers)).close()

def split(doc, context):
    for n in range(%d):
        post(os.environ["RUBATO_CALLS_URL"] + "/v1/functions/page/invoke", f"{doc} {n}",
             {"Prefer": "respond-async", "Idempotency-Key": str(n) + "/" + str(doc)})
    post(os.environ["LEDGER"], f"split {doc}")

def page(name, context):
    time.sleep(0.2)
    post(os.environ["LEDGER"], f"page {name}")

def join(record, context):
    post(os.environ["LEDGER"], f"join {record['requestPayload']}")

def report(record, context):
    post(os.environ["LEDGER"], "report")
`

const batchApp = `app: batch
x-step: &step {path: ., network: host, only-zone: edge, retries: 5, retry-delay: 100ms, env: {LEDGER: %q}}
functions:
  split: {<<: *step, handler: app.split, calls: [page], then: join}
  page: {<<: *step, handler: app.page}
  join: {<<: *step, handler: app.join}
  report: {<<: *step, handler: app.report}
`

// batchLedger counts the steps. The first attempt of every third split and page fails.
type batchLedger struct {
	t        *testing.T
	mu       sync.Mutex
	attempts map[string]int
	done     map[string]int
}

func (l *batchLedger) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	step := strings.Trim(string(body), `"`)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.attempts[step]++
	var needs []string
	if doc, isJoin := strings.CutPrefix(step, "join "); isJoin {
		for n := range batchPages {
			needs = append(needs, fmt.Sprint("page ", doc, " ", n))
		}
	} else if step == "report" {
		for doc := range batchDocuments {
			needs = append(needs, fmt.Sprint("join ", doc))
		}
	} else if l.attempts[step] == 1 && len(l.attempts)%3 == 0 {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	for _, need := range needs {
		if l.done[need] == 0 {
			l.t.Errorf("%s runs before %s", step, need)
		}
	}
	l.done[step]++
}

// The leaders are killed twice during a batch with retries. Each document is joined once, after all of its pages.
func testBatchSurvivesKilledLeaders(t *testing.T) {
	c := newCluster(t, options{nodesLive: true})
	l := &batchLedger{t: t, attempts: map[string]int{}, done: map[string]int{}}
	ledger := httptest.NewServer(l)
	defer ledger.Close()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"app.py": fmt.Sprintf(batchCode, batchPages), "app.yaml": fmt.Sprintf(batchApp, ledger.URL),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.command(t, nil, "apply", "-f", filepath.Join(dir, "app.yaml"), "--yes")
	var lines strings.Builder
	for doc := range batchDocuments {
		fmt.Fprintln(&lines, doc)
	}
	printed := c.command(t, strings.NewReader(lines.String()), "map", "split", "-", "--then", "report")
	group := strings.TrimSpace(string(printed))
	for _, steps := range []int{batchDocuments / 2, batchDocuments * 3} {
		err := poller.Wait("the batch has progressed", func() error {
			l.mu.Lock()
			defer l.mu.Unlock()
			if len(l.done) < steps {
				return fmt.Errorf("%d steps are done", len(l.done))
			}
			return nil
		})
		if err == nil {
			err = killLeaders(&load{c: c}, c.zones[0])
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	began := time.Now()
	c.command(t, nil, "group", group, "--wait")
	l.mu.Lock()
	defer l.mu.Unlock()
	if want := batchDocuments*(batchPages+2) + 1; len(l.done) != want {
		t.Errorf("%d steps are done, want %d", len(l.done), want)
	}
	for step, runs := range l.done {
		if runs != 1 {
			t.Errorf("%s has succeeded %d times", step, runs)
		}
	}
	t.Logf("the batch ended %v after the second failover", time.Since(began).Round(time.Second))
}
