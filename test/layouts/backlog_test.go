package layouts

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

const reportingHandler = `import time, urllib.request
def handler(event, context):
    time.sleep(1)
    if "done" in event:
        urllib.request.urlopen(event["done"]).close()
`

func TestBacklogOfASiteGetsNoCallerRejected(t *testing.T) {
	t.Parallel()
	const backlog = 300 // more than a site forwards at once
	var completed sync.Map
	var drained atomic.Int64
	ledger := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, isRepeated := completed.LoadOrStore(r.URL.Path, true)
		if !isRepeated {
			drained.Add(1)
		}
	}))
	defer ledger.Close()
	c := newCluster(t)
	hub := c.machines["hub"]
	c.start()
	shop := c.addShop("shop")
	hub.kill() // for the first site's port
	hub.launch("--by_use=false", "--node.min_isolation=process")
	c.start()
	hub.see("nodes", "live")
	c.write("code/handler.py", reportingHandler)
	hub.do("deploy report code/handler.py --only-zone main --isolation process") // it reaches the test's loopback
	hub.do("deploy api code/handler.py --only-zone main")
	for range 4 { // admission needs their run times
		shop.see("POST /v1/functions/report/invoke {}", "")
		hub.do("POST /v1/functions/api/invoke {}")
	}

	for i := range backlog {
		r, err := shop.send(shop.server, "POST", "/v1/functions/report/invoke", http.Header{"Prefer": {"respond-async"}},
			fmt.Appendf(nil, `{"done": "%s/%d"}`, ledger.URL, i))
		if err != nil || r.status != http.StatusAccepted {
			t.Fatal(r, err)
		}
	}
	calls := 0
	patient := polltest.Poller{Timeout: 4 * poller.Timeout, Interval: poller.Interval}
	patient.NoError(t, "the backlog has drained", func() error {
		hub.do("POST /v1/functions/api/invoke {}")
		calls++
		if n := drained.Load(); n < backlog {
			return fmt.Errorf("%d of %d calls have run", n, backlog)
		}
		return nil
	})
	if calls < 5 {
		t.Errorf("only %d calls ran beside the backlog, so they have waited behind it", calls)
	}
}
