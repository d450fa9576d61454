package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/examples/functions/standin"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// Call is the result of one arrival.
type Call struct {
	Arrival  *Arrival
	OK       bool
	Status   int
	Body     string // only of a failed call
	id       string
	E2EMs    float64 // from the planned arrival to the response
	QueueMs  float64
	DelayMs  float64
	FetchMs  float64
	InitMs   float64
	RunMs    float64
	NetMs    float64
	Start    string
	decision string
	node     string
	Fetched  int64
	missed   bool
	// loadedState: the stand-in application lacked the customer's state.
	loadedState bool
}

// ExecMs returns the time on the node: fetch, init and run.
func (c *Call) ExecMs() float64 { return c.FetchMs + c.InitMs + c.RunMs }

// callTimeout is the client's timeout. It is far above all measured latencies, so that it favors no policy.
const callTimeout = 2 * time.Minute

// Client calls the gateways of a live cluster. Send and Replay never retry. It is safe for concurrent use.
type Client struct {
	hc       *http.Client
	gateways []string          // URLs, by zone
	tokens   map[string]string // by tenant
	// namesTenants: the gateways have no tokens, so calls and deployments name their tenant in a header.
	namesTenants bool
}

type tenantKey struct{}

// as returns a context whose requests are those of a tenant.
func (c *Client) as(ctx context.Context, tenant string) context.Context {
	if !c.namesTenants {
		return ctx
	}
	return context.WithValue(ctx, tenantKey{}, tenant)
}

// Replay sends every call at its planned time, whether earlier calls have completed or not (open loop). It waits for
// all responses. progress may be nil.
func (c *Client) Replay(ctx context.Context, arr []Arrival, progress func(done int)) []Call {
	done := 0
	return c.replay(ctx, arr, func(*Call) {
		if done++; progress != nil {
			progress(done)
		}
	})
}

// replay is Replay that passes each call to completed, one at a time.
func (c *Client) replay(ctx context.Context, arr []Arrival, completed func(*Call)) []Call {
	calls := make([]Call, len(arr))
	var wg sync.WaitGroup
	defer wg.Wait()
	var mu sync.Mutex
	began := time.Now()
	for i := range arr {
		at := began.Add(arr[i].At)
		if Pause(ctx, time.Until(at)) != nil {
			break
		}
		wg.Go(func() {
			calls[i] = c.send(ctx, &arr[i], at)
			mu.Lock()
			defer mu.Unlock()
			completed(&calls[i])
		})
	}
	return calls
}

// Send makes one call now.
func (c *Client) Send(ctx context.Context, a *Arrival) Call { return c.send(ctx, a, time.Now()) }

// send makes one call. Its time counts from at, the planned arrival.
func (c *Client) send(ctx context.Context, a *Arrival, at time.Time) Call {
	call := Call{Arrival: a}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	method, path := http.MethodPost, "/v1/functions/"+a.Load.Function+"/invoke"
	if a.Path != "" {
		if path = "/function/" + a.Load.Function + a.Path; a.Payload == "" {
			method = http.MethodGet
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.gateways[a.zone]+path, strings.NewReader(a.Payload))
	if err != nil {
		call.Body = err.Error()
		return call
	}
	maps.Copy(req.Header, a.Header)
	req.Header.Set("Authorization", "Bearer "+c.tokens[a.Load.Tenant])
	if c.namesTenants {
		req.Header.Set("X-Tenant", a.Load.Tenant)
	}
	if a.Input != "" {
		req.Header.Set("X-Input", a.Input)
	}
	if a.workMs > 0 {
		req.Header.Set(standin.WorkHeader, strconv.FormatFloat(a.workMs, 'f', 2, 64))
	}
	if a.customer != "" {
		req.Header.Set(standin.CustomerHeader, a.customer)
	}
	resp, err := c.hc.Do(req)
	if err != nil {
		call.Body, call.E2EMs = err.Error(), msSince(at)
		return call
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	call.E2EMs = msSince(at)
	call.Status, call.OK = resp.StatusCode, err == nil && resp.StatusCode == http.StatusOK
	if !call.OK {
		call.Body = clip(strings.TrimSpace(string(b)))
	}
	if err != nil {
		call.Body += " " + err.Error()
	}
	h := resp.Header
	call.id, call.node = h.Get("X-Request-Id"), h.Get("X-Node")
	call.Start, call.decision = h.Get("X-Start-Type"), h.Get("X-Decision")
	call.loadedState = h.Get(standin.MissHeader) != ""
	call.Fetched, _ = strconv.ParseInt(h.Get("X-Fetched-Bytes"), 10, 64) // without the header, nothing was fetched
	t := serverTiming(h.Get("Server-Timing"))
	call.QueueMs, call.DelayMs, call.NetMs = t["queue"], t["delay"], t["net"]
	call.FetchMs, call.InitMs, call.RunMs = t["fetch"], t["init"], t["run"]
	call.missed = a.Load.Deadline > 0 && call.E2EMs > float64(a.Load.Deadline)/float64(time.Millisecond)
	return call
}

// get decodes the JSON at a path of a zone's gateway into out, unless that is nil.
func (c *Client) get(ctx context.Context, zone int, tenant, path string, out any) error {
	b, err := request(c.as(ctx, tenant), c.hc, http.MethodGet, c.gateways[zone]+path, c.tokens[tenant], nil)
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(b, out)
}

// Prewarms returns how many sandboxes all zones have started without a call. It uses the tenant's token.
func (c *Client) Prewarms(ctx context.Context, tenant string) (n int, err error) {
	for zone := range c.gateways {
		var v admin.ZoneView
		if err := c.get(ctx, zone, tenant, "/v1/zone", &v); err != nil {
			return 0, err
		}
		n += int(v.Counters.Prewarmed)
	}
	return n, nil
}

// explain returns the decision about a call.
func (c *Client) explain(ctx context.Context, call *Call) (e admin.Explanation, err error) {
	err = c.get(ctx, call.Arrival.zone, call.Arrival.Load.Tenant, "/v1/invocations/"+call.id+"/explain", &e)
	return e, err
}

// request makes one HTTP request and returns the body of the response. A status of 300 or more is an error.
func request(ctx context.Context, hc *http.Client, method, url, token string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	if tenant, named := ctx.Value(tenantKey{}).(string); named {
		req.Header.Set("X-Tenant", tenant)
	}
	resp, err := hc.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %s", method, url, resp.Status, clip(string(b)))
		if resp.StatusCode == http.StatusServiceUnavailable || resp.StatusCode == http.StatusGatewayTimeout {
			err = unavailableError{err}
		}
	}
	return b, err
}

// unavailableError is a response with status 503 or 504, after which a retry may succeed.
type unavailableError struct{ error }

func clip(s string) string {
	if len(s) > 300 {
		return s[:300] + "..."
	}
	return s
}

func msSince(t time.Time) float64 { return float64(time.Since(t)) / float64(time.Millisecond) }

// serverTiming parses "name;dur=12.3, other;dur=4".
func serverTiming(s string) map[string]float64 {
	out := map[string]float64{}
	for part := range strings.SplitSeq(s, ",") {
		name, rest, ok := strings.Cut(strings.TrimSpace(part), ";")
		if !ok {
			continue
		}
		if v, err := strconv.ParseFloat(strings.TrimPrefix(rest, "dur="), 64); err == nil {
			out[name] = v
		}
	}
	return out
}

// Summarise returns the outcomes of the calls of a function, or of "all". latency returns a call's latency, also if it
// failed.
func Summarise(calls []Call, function string, latency func(*Call) float64) PolicyRow {
	p := PolicyRow{Function: function}
	var total, exec, delay, queue []float64
	for i := range calls {
		c := &calls[i]
		if function != "all" && c.Arrival.Load.Function != function {
			continue
		}
		p.Calls++
		if c.missed || !c.OK && c.Arrival.Load.Deadline > 0 {
			p.Misses++
		}
		total = append(total, latency(c))
		if !c.OK {
			continue
		}
		p.Succeeded++
		exec, delay, queue = append(exec, c.ExecMs()), append(delay, c.DelayMs), append(queue, c.QueueMs)
		p.FetchedBytes += c.Fetched
		if c.Start != "warm" && c.Start != "" { // proxies do not report it
			p.ColdStarts++
		}
	}
	p.P50Ms, p.P95Ms, p.P99Ms = stats.Quantile(total, .5), stats.Quantile(total, .95), stats.Quantile(total, .99)
	p.MeanMs, p.ExecMeanMs = stats.Mean(total), stats.Mean(exec)
	p.DelayMeanMs, p.QueueMeanMs = stats.Mean(delay), stats.Mean(queue)
	return p
}
