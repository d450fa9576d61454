package gateway

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Limits of AWS Lambda.
const (
	maxEventBytes   = 1 << 20 // payload of an asynchronous call
	maxContextBytes = 3583    // client context, in Base64
	maxTailBytes    = 4 << 10 // output in the answer
)

// lambdaInvoke serves POST /2015-03-31/functions/{name}/invocations. The headers of Rubato's own route work here, too.
func (g *Gateway) lambdaInvoke(w http.ResponseWriter, r *http.Request, c caller) error {
	r = g.traced(r, c.began)
	inv, err := g.lambdaCall(w, r, c)
	if err != nil {
		return notStarted{err}
	}
	switch {
	case inv == nil:
		w.WriteHeader(http.StatusNoContent)
		return nil
	case inv.Async:
		if err := g.queue(r.Context(), inv); err != nil {
			return err
		}
		w.WriteHeader(http.StatusAccepted)
		return nil
	}
	a, done, err := g.call(r.Context(), inv, c.began)
	if err != nil {
		return err
	}
	defer done()
	h := w.Header()
	h.Set("X-Amz-Executed-Version", latest)
	if known := g.deps.Zone.Published(inv.FunctionID()); inv.Qualifier != "" && known.Has(a.Timing.Version) {
		h.Set("X-Amz-Executed-Version", strconv.FormatUint(a.Timing.Version, 10))
	}
	if r.Header.Get("X-Amz-Log-Type") == "Tail" {
		h.Set("X-Amz-Log-Result", base64.StdEncoding.EncodeToString(g.tail(r, inv, a)))
	}
	if a.Code == api.CodeOK {
		return g.writeAnswer(w, r, c, a, inv)
	}
	return g.lambdaFailed(w, c, a, inv)
}

// lambdaCall turns a request into an invocation. It returns none for a call that is only tried (DryRun).
func (g *Gateway) lambdaCall(w http.ResponseWriter, r *http.Request, c caller) (*api.Invocation, error) {
	name, qualifier, err := lambdaName(r)
	if err != nil {
		return nil, err
	}
	inv, err := parse(r.Header, c, name)
	if err != nil {
		return nil, err
	}
	inv.Qualifier = qualifier
	if inv.Trace == "" {
		inv.Trace = fromXRay(r.Header.Get("X-Amzn-Trace-Id"))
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
	body, free, err := g.receive(w, r, c.tenant) // first, because the signature covers its SHA-256
	if err != nil {
		return nil, err
	}
	defer free()
	if inv.Async && len(body) > maxEventBytes {
		return nil, fmt.Errorf("%w: payload of %d bytes: want at most %d with the invocation type Event",
			api.ErrTooLarge, len(body), maxEventBytes)
	}
	if _, _, err := g.lambdaVersion(r, c); err != nil {
		return nil, err
	}
	if err := g.inputs(r.Context(), inv, strings.Join(r.Header.Values("X-Input"), ",")); err != nil || kind == "DryRun" {
		return nil, err
	}
	g.describe(inv, r, "", body)
	return inv, g.attach(r.Context(), inv, body)
}

// fromXRay converts a trace of AWS X-Ray to a W3C traceparent. It returns "" for anything else. SDKs send such a trace
// when a function calls another one.
func fromXRay(header string) string {
	parts := map[string]string{}
	for part := range strings.SplitSeq(header, ";") {
		k, v, _ := strings.Cut(strings.TrimSpace(part), "=")
		parts[k] = v
	}
	root := strings.ReplaceAll(strings.TrimPrefix(parts["Root"], "1-"), "-", "")
	if trace := "00-" + root + "-" + parts["Parent"] + "-0" + parts["Sampled"]; validTrace(trace) {
		return trace
	}
	return ""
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

// tail returns the end of what the function printed, and a last line that tools read the time of the call from. If the
// node does not answer, only that line is there.
func (g *Gateway) tail(r *http.Request, inv *api.Invocation, a *wire.Answer) []byte {
	var b bytes.Buffer
	lines, err := g.deps.Zone.Logs(r.Context(), inv.FunctionID(), defaultLogs)
	if err != nil {
		g.deps.Log.Debug("no output for the caller", "call", inv.ID, "err", err)
	}
	for _, l := range lines {
		if l.ID == inv.ID {
			b.WriteString(strings.TrimSuffix(l.Text, "\n") + "\n")
		}
	}
	fmt.Fprintf(&b, "REPORT RequestId: %s\tDuration: %.2f ms\tBilled Duration: %.0f ms", inv.ID, a.Timing.RunMs,
		math.Ceil(a.Timing.RunMs))
	if a.Timing.InitMs > 0 {
		fmt.Fprintf(&b, "\tInit Duration: %.2f ms", a.Timing.InitMs)
	}
	b.WriteByte('\n')
	return b.Bytes()[max(0, b.Len()-maxTailBytes):]
}

// lambdaFailed answers for a call that failed. Clients of AWS repeat a request after a 5xx or 429. So they get one only
// if the call did not run, or may run again. All else is an error of the function, with status 200.
func (g *Gateway) lambdaFailed(w http.ResponseWriter, c caller, a *wire.Answer, inv *api.Invocation) error {
	again := inv.Retryable() && (a.Code == api.CodeUnavailable || a.Code == api.CodeOverloaded)
	if e, ok := lambdaTypes[a.Code]; ok && (again || neverRan(inv, a)) {
		lambdaError(w, c.id, e, a.Message, a.RetryMs)
		return nil
	}
	doc := a.Result
	if !isJSON(doc) {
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
		doc, _ = json.Marshal(map[string]string{"errorMessage": a.Message, "errorType": kind}) // has only strings
	}
	timingHeaders(w.Header(), a)
	w.Header().Set("X-Amz-Function-Error", "Unhandled")
	resultHeaders(w.Header(), int64(len(doc)), true)
	_ = send(w, bytes.NewReader(doc), g.cfg.BodyGrace) // fails only if the caller has left or is too slow
	return nil
}
