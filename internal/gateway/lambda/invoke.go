package lambda

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Limits of AWS Lambda.
const (
	maxEventBytes   = 1 << 20 // payload of an asynchronous call
	maxContextBytes = 3583    // client context, in Base64
	maxTailBytes    = 4 << 10 // output in the response
)

// invoker serves the operations Invoke and InvokeWithResponseStream.
type invoker struct {
	calls     *gateway.Calls
	admission *gateway.Admission
	finder    gateway.Finder
	logs      func(ctx context.Context, zone string, f wire.LogFilter) (wire.LogPage, error)
	results   objectstore.Store // see gateway.Deps
	pacer     httpio.Pacer
	log       *slog.Logger
}

func newInvoker(g *gateway.Gateway) *invoker {
	return &invoker{
		calls: g.Calls, admission: g.Admission, finder: g.Finder, logs: g.Deps.Admin.Logs, results: g.Deps.Results,
		pacer: g.Pacer, log: g.Deps.Log,
	}
}

// invoke serves POST /2015-03-31/functions/{name}/invocations. The headers of Rubato's own route work here, too.
func (s *invoker) invoke(w http.ResponseWriter, r *http.Request, c gateway.Caller) error {
	return s.calls.Serve(w, r, c, s.read, s.respond)
}

func (s *invoker) respond(w http.ResponseWriter, r *http.Request, c gateway.Caller, a *wire.Response,
	inv *api.Invocation) error {
	if a == nil { // queued
		w.WriteHeader(http.StatusAccepted)
		return nil
	}
	h := w.Header()
	h.Set("X-Amz-Executed-Version", s.executedVersion(inv, a))
	if wantsTail(r) {
		h.Set("X-Amz-Log-Result", base64.StdEncoding.EncodeToString(s.tail(r, inv, &a.Timing)))
	}
	if a.Code == api.CodeOK {
		return s.calls.WriteResult(w, r, c, a, inv)
	}
	if !writeRetryable(w, c, a, inv) {
		gateway.TimingHeaders(h, a)
		h.Set("X-Amz-Function-Error", "Unhandled")
		s.pacer.Bytes(w, http.StatusOK, errorDocument(a), true)
	}
	return nil
}

func (s *invoker) executedVersion(inv *api.Invocation, a *wire.Response) string {
	if known := s.finder.Published(inv.FunctionID()); inv.Qualifier != "" && known.Has(a.Timing.Version) {
		return strconv.FormatUint(a.Timing.Version, 10)
	}
	return latest
}

// read turns a request into an invocation. It returns none for a DryRun.
func (s *invoker) read(r *http.Request, c gateway.Caller) (*api.Invocation, error) {
	name, qualifier, err := functionName(r)
	if err != nil {
		return nil, err
	}
	inv, err := gateway.ParseInvocation(r.Header, c, name)
	if err != nil {
		return nil, err
	}
	inv.Qualifier = qualifier
	if inv.Trace == "" {
		inv.Trace = gateway.XRayTrace(r.Header)
	}
	kind := r.Header.Get("X-Amz-Invocation-Type")
	switch kind {
	case "", "RequestResponse", "DryRun":
		inv.Async = false
	case "Event":
		inv.Async = true
	default:
		return nil, fmt.Errorf("%w: header X-Amz-Invocation-Type %.80q: want RequestResponse, Event or DryRun",
			api.ErrInvalid, kind)
	}
	if inv.Context, err = clientContext(r.Header.Get("X-Amz-Client-Context")); err != nil {
		return nil, err
	}
	body, memory, err := s.admission.ReadPayload(r, c.Tenant) // first, because the signature covers its SHA-256
	if err != nil {
		return nil, err
	}
	defer memory.Release()
	if inv.Async && len(body) > maxEventBytes {
		return nil, fmt.Errorf("%w: payload of %d bytes: want at most %d with the invocation type Event",
			api.ErrTooLarge, len(body), maxEventBytes)
	}
	if err := s.finder.CheckCallable(c.Tenant, name, qualifier); err != nil {
		return nil, err
	}
	if err := s.calls.ResolveInputs(r.Context(), inv, r.Header); err != nil || kind == "DryRun" {
		return nil, err
	}
	return inv, s.calls.Attach(r, inv, body)
}

// clientContext decodes what the caller tells the function beside the payload.
func clientContext(header string) (string, error) {
	if header == "" {
		return "", nil
	}
	b, err := base64.StdEncoding.DecodeString(header)
	if err != nil || len(header) > maxContextBytes || json.Unmarshal(b, new(map[string]any)) != nil {
		return "", fmt.Errorf("%w: header X-Amz-Client-Context: want a JSON object in Base64, of up to %d bytes",
			api.ErrInvalid, maxContextBytes)
	}
	return string(b), nil
}

func wantsTail(r *http.Request) bool { return r.Header.Get("X-Amz-Log-Type") == "Tail" }

// tail returns the end of the function's output, and the REPORT line from which tools read the duration. If the
// node does not reply, only that line is there.
func (s *invoker) tail(r *http.Request, inv *api.Invocation, t *wire.Timing) []byte {
	var b bytes.Buffer
	page, err := s.logs(r.Context(), t.Zone,
		wire.LogFilter{Tenant: inv.Tenant, Functions: []string{inv.Function}, Last: manage.DefaultLogs})
	if err != nil {
		s.log.Debug("no output for the caller", "call", inv.ID, "err", err)
	}
	for _, l := range page.Lines {
		// Output after the first bytes of a stream belongs to no call. But the loggers of Lambda name the call.
		if l.ID == inv.ID || l.ID == "" && strings.Contains(l.Text, inv.ID) {
			b.WriteString(strings.TrimSuffix(l.Text, "\n") + "\n")
		}
	}
	fmt.Fprintf(&b, "REPORT RequestId: %s\tDuration: %.2f ms\tBilled Duration: %.0f ms", inv.ID, t.RunMs,
		math.Ceil(t.RunMs))
	if t.InitMs > 0 {
		fmt.Fprintf(&b, "\tInit Duration: %.2f ms", t.InitMs)
	}
	b.WriteByte('\n')
	return b.Bytes()[max(0, b.Len()-maxTailBytes):]
}

// writeRetryable responds with an HTTP error if a call did not run, or may run again, and reports whether it did. AWS
// clients retry a request after a 5xx or 429. So any other failure is an error of the function, with status 200.
func writeRetryable(w http.ResponseWriter, c gateway.Caller, a *wire.Response, inv *api.Invocation) bool {
	again := inv.Retryable() && (a.Code == api.CodeUnavailable || a.Code == api.CodeOverloaded)
	e, ok := errorTypes[a.Code]
	if ok = ok && (again || gateway.NeverRan(inv, a)); ok {
		writeFailure(w, c.RequestID, e, a)
	}
	return ok
}

// errorDocument returns the error that a failed call's function has reported, or else describes the failure likewise.
func errorDocument(a *wire.Response) []byte {
	if httpio.IsJSON(a.Result) {
		return a.Result
	}
	kind := "Runtime.ExitError"
	switch a.Code {
	case api.CodeDeadline:
		kind = "Sandbox.Timedout"
	case api.CodeTooLarge:
		kind = "Function.ResponseSizeTooLarge"
	case api.CodeFunction:
	default:
		kind = "Rubato." + string(a.Code)
	}
	return newErrorDocument(kind, a.Message)
}

func newErrorDocument(kind, message string) []byte {
	doc, _ := json.Marshal(map[string]string{"errorMessage": message, "errorType": kind}) // has only strings
	return doc
}
