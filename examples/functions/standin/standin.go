// Package standin stands in for an application in live comparisons of schedulers. Its expensive steps wait instead of
// computing, as for a database or a download, so one small machine can play a whole cluster. The load generator says in
// headers what each request costs; no scheduler reads them. An App is safe for concurrent use.
package standin

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/aws/aws-lambda-go/events"
	"github.com/aws/aws-lambda-go/lambda"
)

const (
	// Variable is the environment variable that has the Config, as JSON.
	Variable = "STANDIN"
	// WorkHeader has a request's run time in ms.
	WorkHeader = "X-Work-Ms"
	// CustomerHeader names the state that a request needs.
	CustomerHeader = "X-Customer"
	// ResponseHeader has the size of the response's body, at most MaxResponseBytes.
	ResponseHeader = "X-Response-Bytes"
	// MissHeader is in a response whose request had to load that state.
	MissHeader = "X-State-Miss"
)

// MaxResponseBytes limits the body of a response.
const MaxResponseBytes = 1 << 20

// responseText is random, so that a link cannot compress it.
var responseText = sync.OnceValue(func() string {
	b := make([]byte, MaxResponseBytes)
	_, _ = rand.Read(b) // it never fails
	return base64.StdEncoding.EncodeToString(b)
})

// responseBody returns the body that a ResponseHeader asks for.
func responseBody(header string) string {
	if n, _ := strconv.Atoi(header); n > 0 { // without the header there is no body
		return responseText()[:min(n, MaxResponseBytes)]
	}
	return ""
}

// Config describes the application. The zero value starts at once, and keeps no state.
type Config struct {
	// StartMs is how long a start takes, like slow imports. It then holds HoldMB of memory.
	StartMs, HoldMB int
	// Workers limits concurrent requests; further ones queue in order of arrival. 0 means no limit.
	Workers int
	// Customers is how many customers' state fits. Loading another one takes LoadMs, and evicts the least recently used.
	Customers int
	LoadMs    float64
	// Speeds has the speed of machines, which divides all times, by a file that only this machine can read. If it is
	// empty, the speed is 1.
	Speeds map[string]float64
	// RunFactor multiplies run times alone; 0 means 1.
	RunFactor float64 `json:",omitempty"`
	// MayFail makes a web server respond with 500 at once while its machine's file in Speeds is not empty.
	MayFail bool `json:",omitempty"`
}

// Encode returns the value for Variable.
func (c *Config) Encode() string {
	text, _ := json.Marshal(c) // it has only finite numbers and strings
	return string(text)
}

// App is a started application.
type App struct {
	cfg     Config
	speed   float64
	machine string // its file in Config.Speeds
	workers chan struct{}

	mu        sync.Mutex
	customers []string // the most recently used one last
}

// Serve runs the application that Variable describes, until that fails. It is a web server if PORT is set, and
// otherwise a handler of AWS Lambda.
func Serve() error {
	a, err := Start(os.Getenv(Variable))
	if err != nil {
		return err
	}
	if os.Getenv("PORT") == "" {
		lambda.Start(a.Handle) // does not return
	}
	return http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), a)
}

// Start starts the application that an encoded Config describes.
func Start(config string) (*App, error) {
	a := &App{speed: 1}
	if err := json.Unmarshal([]byte(config), &a.cfg); err != nil {
		return nil, fmt.Errorf("standin: %s: %w", Variable, err)
	}
	readable := 0
	for file, speed := range a.cfg.Speeds {
		if _, err := os.ReadFile(file); err == nil {
			a.speed, a.machine = speed, file
			readable++
		}
	}
	if len(a.cfg.Speeds) > 0 && readable != 1 {
		return nil, fmt.Errorf("standin: it can read the files of %d machines, want one: is it isolated?", readable)
	}
	if a.cfg.HoldMB > 0 { // outside the heap, where it would let as much garbage build up
		if err := hold(a.cfg.HoldMB << 20); err != nil {
			return nil, fmt.Errorf("standin: hold %d MB: %w", a.cfg.HoldMB, err)
		}
	}
	a.workers = make(chan struct{}, a.cfg.Workers)
	a.wait(float64(a.cfg.StartMs))
	return a, nil
}

func (a *App) wait(ms float64) { time.Sleep(time.Duration(ms / a.speed * float64(time.Millisecond))) }

// serve runs a request, and reports whether it had to load state.
func (a *App) serve(work, customer string) (missed bool) {
	if a.cfg.Workers > 0 {
		a.workers <- struct{}{}
		defer func() { <-a.workers }()
	}
	if missed = customer != "" && !a.touch(customer, false); missed {
		a.wait(a.cfg.LoadMs)
		a.touch(customer, true)
	}
	ms, _ := strconv.ParseFloat(work, 64) // a request without the header costs nothing
	a.wait(ms * cmp.Or(a.cfg.RunFactor, 1))
	return missed
}

// touch marks a customer's state as used, and reports whether it was there. With add, it is there afterwards.
func (a *App) touch(customer string, add bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := slices.Index(a.customers, customer)
	if i >= 0 {
		a.customers = slices.Delete(a.customers, i, i+1)
	}
	if i >= 0 || add {
		a.customers = append(a.customers, customer)
	}
	a.customers = a.customers[max(len(a.customers)-a.cfg.Customers, 0):]
	return i >= 0
}

// ServeHTTP serves a request as a web server.
func (a *App) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if a.cfg.MayFail {
		info, err := os.Stat(a.machine)
		if err == nil && info.Size() > 0 {
			http.Error(w, "this machine has lost its database", http.StatusInternalServerError)
			return
		}
	}
	if a.serve(r.Header.Get(WorkHeader), r.Header.Get(CustomerHeader)) {
		w.Header().Set(MissHeader, "1")
	}
	_, _ = io.WriteString(w, responseBody(r.Header.Get(ResponseHeader))) // the caller sees a failure
}

// Handle serves a request to its function URL as a handler of AWS Lambda.
func (a *App) Handle(_ context.Context, r *events.LambdaFunctionURLRequest) (events.LambdaFunctionURLResponse, error) {
	response := events.LambdaFunctionURLResponse{
		StatusCode: http.StatusOK, Body: responseBody(r.Headers["x-response-bytes"]),
	}
	if a.serve(r.Headers["x-work-ms"], r.Headers["x-customer"]) { // events have the names in lower case
		response.Headers = map[string]string{MissHeader: "1"}
	}
	return response, nil
}
