package testbed

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/internal/bench"
)

// outcome is a job with its result.
type outcome struct {
	job
	// Ms counts from the planned arrival, so that a late sender hides no wait.
	Ms    float64 `json:"ms"`
	Error string  `json:"error,omitempty"`
	Calls []call  `json:"calls"`
}

// call is one step of a job.
type call struct {
	Function string `json:"function"`
	stored
	Ms       float64         `json:"ms"`
	Status   int             `json:"status"`
	ID       string          `json:"id"`
	Node     string          `json:"node"`
	Start    string          `json:"start"`
	Decision string          `json:"decision"`
	Explain  json.RawMessage `json:"explain,omitempty"`
}

// stored is an object that a function reads or has written.
type stored struct {
	Key  string `json:"key,omitempty"`
	Size int64  `json:"size,omitempty"`
}

const (
	// leadTime passes between the last deployment and the start of the load.
	leadTime = 500 * time.Millisecond
	// responseTimeout is how long after a call's deadline the gateway may report it.
	responseTimeout = 5 * time.Second
)

// load sends each job at its time, whether or not earlier ones have completed.
func (w *worker) load(ctx context.Context) ([]outcome, Usage, error) {
	var running sync.WaitGroup
	outcomes, began := make([]outcome, len(w.jobs)), time.Now().Add(leadTime)
	var before *counters
	if hasFault(w.Scene) {
		running.Go(func() { w.injectFault(ctx, began) })
	}
	for i, j := range w.jobs {
		arrival := began.Add(fromMs(j.AtMs))
		err := bench.Pause(ctx, time.Until(arrival))
		if err == nil && j.Measured && before == nil {
			if before, err = w.readCounters(); err == nil && w.Plan.Policies != nil {
				_, err = w.client.StartTrial(ctx, "", w.Plan)
			}
		}
		if err != nil {
			w.abort(err)
			running.Wait()
			return nil, Usage{}, err
		}
		running.Go(func() { outcomes[i] = w.runJob(ctx, j, arrival) })
	}
	running.Wait()
	after, err := w.readCounters()
	if err != nil {
		return nil, Usage{}, err
	}
	return outcomes, after.since(before), nil
}

func (w *worker) runJob(ctx context.Context, j job, arrival time.Time) outcome {
	o, next := outcome{job: j}, stored{Key: j.Key}
	if j.File != "" {
		info, err := os.Stat(filepath.Join(w.Data, j.File))
		if err != nil {
			w.abort(err)
			return o
		}
		next.Size = info.Size()
	}
	for _, f := range j.Steps {
		c, sent := call{Function: f.Name, stored: next}, time.Now()
		event, header := w.request(&j, f, next)
		result, err := w.invoke(ctx, &c, event, header, fromMs(w.TimeoutMs)-sent.Sub(arrival))
		c.Ms, o.Ms = ms(time.Since(sent)), ms(time.Since(arrival))
		o.Calls = append(o.Calls, c)
		if err == nil {
			err = json.Unmarshal(result, &next)
		}
		if err != nil {
			o.Error = fmt.Sprintf("%s: %.300v", f.Name, err)
			break
		}
	}
	return o
}

// request returns the event and the headers for one step of a job.
func (t *Trial) request(j *job, f function, reads stored) (object, http.Header) {
	header := http.Header{}
	if t.Policy == "ch-bl" && j.Key != "" { // what it hashes
		header.Set("X-Affinity-Key", j.Key)
	}
	switch f.Module {
	case "infer":
		return object{"rows": j.Rows}, header
	case "shard":
		header.Set("X-Input", reads.Key)
		return object{}, header
	case "query":
		return object{"bucket": s3Bucket, "key": reads.Key}, header
	}
	s3 := object{"bucket": object{"name": s3Bucket}, "object": reads}
	return object{"Records": []object{{"eventName": "ObjectCreated:Put", "s3": s3}}}, header
}

// invoke makes one attempt, where package client would retry, and notes the response's headers in c.
func (w *worker) invoke(ctx context.Context, c *call, event object, h http.Header, left time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, left+responseTimeout)
	defer cancel()
	payload, err := json.Marshal(event)
	if err != nil {
		return nil, err
	}
	url := gatewayURL + "/v1/functions/" + c.Function + "/invoke"
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(payload))
	if err != nil {
		return nil, err
	}
	req.Header = h
	h.Set("X-Deadline-Ms", fmt.Sprint(max(left.Milliseconds(), 1)))
	resp, err := w.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	c.Status, c.ID, c.Node = resp.StatusCode, resp.Header.Get("X-Request-Id"), resp.Header.Get("X-Node")
	c.Start, c.Decision = resp.Header.Get("X-Start-Type"), resp.Header.Get("X-Decision")
	result, err := io.ReadAll(resp.Body)
	if err == nil && c.Status != http.StatusOK {
		err = fmt.Errorf("status %d: %s", c.Status, bytes.TrimSpace(result))
	}
	return result, err
}
