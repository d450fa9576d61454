package bench

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Call is the result of one arrival.
type Call struct {
	Arrival  *Arrival
	OK       bool
	Status   int
	Body     string // only of a failed call
	id       string
	E2EMs    float64 // from the planned arrival to the answer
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
}

// ExecMs returns the time on the node: fetch, init and run.
func (c *Call) ExecMs() float64 { return c.FetchMs + c.InitMs + c.RunMs }

// callTimeout is the callers' time limit. It is far above all measured times, so that no policy gains by it.
const callTimeout = 2 * time.Minute

// Drive sends every call at its planned time, whether earlier calls have ended or not (open loop). It waits for all
// answers.
func Drive(ctx context.Context, hc *http.Client, gateways []string, tokens map[string]string, arr []Arrival,
	progress func(done int)) []Call {
	calls := make([]Call, len(arr))
	var wg sync.WaitGroup
	var mu sync.Mutex
	done := 0
	began := time.Now()
	t := time.NewTimer(0)
	defer t.Stop()
	for i := range arr {
		at := began.Add(arr[i].At)
		t.Reset(time.Until(at))
		select {
		case <-t.C:
		case <-ctx.Done():
			wg.Wait()
			return calls
		}
		wg.Add(1)
		go func() {
			defer wg.Done()
			calls[i] = Send(ctx, hc, gateways[arr[i].zone], tokens[arr[i].Load.Tenant], &arr[i], at)
			mu.Lock()
			defer mu.Unlock()
			done++
			progress(done)
		}()
	}
	wg.Wait()
	return calls
}

// Send makes one call. Its time counts from at, the planned arrival.
func Send(ctx context.Context, hc *http.Client, gateway, token string, a *Arrival, at time.Time) Call {
	if a.Path != "" {
		return post(ctx, hc, gateway+"/function/"+a.Load.Function+a.Path, token, a, at)
	}
	return post(ctx, hc, gateway+"/v1/functions/"+a.Load.Function+"/invoke", token, a, at)
}

// post is Send for any route that calls the function.
func post(ctx context.Context, hc *http.Client, address, token string, a *Arrival, at time.Time) Call {
	c := Call{Arrival: a}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	method := http.MethodPost
	if a.Path != "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(a.Payload))
	if err != nil {
		c.Body = err.Error()
		return c
	}
	req.Header.Set("Authorization", "Bearer "+token)
	if a.Input != "" {
		req.Header.Set("X-Input", a.Input)
	}
	if a.Key != "" {
		req.Header.Set("X-Affinity-Key", a.Key)
	}
	resp, err := hc.Do(req)
	if err != nil {
		c.Body = err.Error()
		c.E2EMs = msSince(at)
		return c
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	c.E2EMs = msSince(at)
	c.Status, c.OK = resp.StatusCode, err == nil && resp.StatusCode == http.StatusOK
	if !c.OK {
		c.Body = fmt.Sprintf("%s %v", clip(string(b)), err)
	}
	h := resp.Header
	c.id, c.Start, c.decision = h.Get("X-Request-Id"), h.Get("X-Start-Type"), h.Get("X-Decision")
	c.node = h.Get("X-Node")
	c.Fetched, _ = strconv.ParseInt(h.Get("X-Fetched-Bytes"), 10, 64) // without the header, nothing was fetched
	t := serverTiming(h.Get("Server-Timing"))
	c.QueueMs, c.DelayMs, c.FetchMs, c.InitMs, c.RunMs, c.NetMs = t["queue"], t["delay"], t["fetch"], t["init"], t["run"],
		t["net"]
	c.missed = a.Load.Deadline > 0 && c.E2EMs > float64(a.Load.Deadline)/float64(time.Millisecond)
	return c
}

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
