//go:build bystanders

package bystanders

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// event is the payload of all functions.
type event struct {
	Text     string `json:"text"`
	Route    string `json:"route,omitempty"`
	Customer string `json:"customer,omitempty"`
}

// work hides a run time in a long text. As with a prompt, the scheduler cannot predict it from the payload.
func work(ms int) event {
	return event{Text: fmt.Sprintf("%s %06d", strings.Repeat(rand.Text(), 8), ms)}
}

func (e event) forCustomer(id int) event {
	e.Customer = fmt.Sprint("customer-", id)
	return e
}

func (e event) onRoute(route string) event {
	e.Route = route
	return e
}

// result is what a function reports of a call.
type result struct {
	Sandbox   string
	StartedNs int64 `json:"started_ns"`
	Loaded    bool  // it had to load its customer's state
}

// call is a request as its caller saw it.
type call struct {
	result
	sent   time.Time
	took   time.Duration
	status int // 0 without a response
	id     string
	body   []byte // or the error
}

func (c call) failed() bool { return c.status != http.StatusOK }

func (c *cluster) send(ctx context.Context, method, path string, body []byte, header http.Header) call {
	req, err := http.NewRequestWithContext(ctx, method, c.url+path, bytes.NewReader(body))
	if err != nil {
		return call{body: []byte(err.Error())}
	}
	req.Header = header
	if c.token != "" {
		header.Set("Authorization", "Bearer "+c.token)
	}
	sent := time.Now()
	resp, err := c.http.Do(req)
	if err == nil {
		body, err = io.ReadAll(resp.Body)
		_ = resp.Body.Close() // it was read
	}
	if err != nil {
		return call{sent: sent, took: time.Since(sent), body: []byte(err.Error())}
	}
	id := resp.Header.Get("X-Request-Id")
	return call{sent: sent, took: time.Since(sent), status: resp.StatusCode, id: id, body: body}
}

func (c *cluster) get(path string) []byte {
	return c.send(c.t.Context(), http.MethodGet, path, nil, http.Header{}).body
}

func (c *cluster) post(ctx context.Context, path string, e event, header http.Header) call {
	body, _ := json.Marshal(e) // it has only strings
	out := c.send(ctx, http.MethodPost, path, body, header)
	if out.failed() {
		return out
	}
	err := json.Unmarshal(out.body, &out.result)
	if err != nil {
		c.t.Errorf("%s: %v: %s", path, err, out.body)
	}
	return out
}

func (c *cluster) invoke(function string, e event) call {
	return c.post(c.t.Context(), "/v1/functions/"+function+"/invoke", e, http.Header{})
}

// visit requests a page, as FUNCTION/PATH, and hangs up after the timeout.
func (c *cluster) visit(page string, e event, timeout time.Duration) call {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	return c.post(ctx, "/function/"+page, e, http.Header{})
}

// queue makes n asynchronous calls, and returns their IDs.
func (c *cluster) queue(function string, n int, next func() event) (ids []string) {
	for range n {
		job := c.post(c.t.Context(), "/v1/functions/"+function+"/invoke", next(), http.Header{"Prefer": {"respond-async"}})
		if job.status != http.StatusAccepted {
			c.t.Fatalf("queue a job: %d %s", job.status, job.body)
		}
		ids = append(ids, job.id)
	}
	return ids
}

// results waits until asynchronous calls have succeeded.
func (c *cluster) results(ids []string) (all []result) {
	for _, id := range ids {
		var job struct{ Result result }
		polltest.Poller{Interval: 250 * time.Millisecond}.NoError(c.t, "the job succeeds", func() error {
			body := c.get("/v1/invocations/" + id)
			err := json.Unmarshal(body, &job)
			if err != nil || job.Result.Sandbox == "" {
				return fmt.Errorf("no result: %s", body)
			}
			return nil
		})
		all = append(all, job.Result)
	}
	return all
}

// require stops a scenario whose preparation has failed.
func (c *cluster) require(calls ...call) {
	c.t.Helper()
	for _, one := range calls {
		if one.failed() {
			c.t.Fatalf("a call that the scenario needs has failed: %d %s", one.status, one.body)
		}
	}
}

// warm makes n calls in a row, from which the zone learns.
func (c *cluster) warm(n int, caller func() call) {
	c.t.Helper()
	for range n {
		c.require(caller())
	}
}

// spaced begins n calls, one in each interval, and waits for all.
func spaced(n int, interval time.Duration, caller func() call) []call {
	calls := make([]call, n)
	var running sync.WaitGroup
	for i := range calls {
		running.Go(func() { calls[i] = caller() })
		<-time.After(interval)
	}
	running.Wait()
	return calls
}

// arrivals begins a call in each interval, whether or not earlier ones have returned. stop waits for all.
func (c *cluster) arrivals(interval time.Duration, caller func() call) (stop func() []call) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	var mu sync.Mutex
	var calls []call
	record := func() {
		one := caller()
		mu.Lock()
		defer mu.Unlock()
		calls = append(calls, one)
	}
	running.Go(func() {
		for ticks := time.Tick(interval); ; {
			select {
			case <-ticks:
				running.Go(record)
			case <-ctx.Done():
				return
			}
		}
	})
	c.t.Cleanup(running.Wait)
	return func() []call {
		cancel()
		running.Wait()
		return calls
	}
}

func count[T any](all []T, matches func(T) bool) (n int) {
	for _, one := range all {
		if matches(one) {
			n++
		}
	}
	return n
}
