package gateway

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// MaxDeadlineMs limits X-Deadline-Ms, and the timeout and deadline of a function.
const MaxDeadlineMs = int64(api.MaxTimeout / time.Millisecond)

// ParseInvocation reads an invocation from the headers. An error names the header and the values that are allowed.
func ParseInvocation(h http.Header, c Caller, name string) (*api.Invocation, error) {
	name, qualifier, err := SplitName(name)
	if err != nil {
		return nil, err
	}
	inv, err := parseCallHeaders(h, c)
	if err == nil {
		inv.Function, inv.Qualifier = name, qualifier
	}
	return inv, err
}

// parseCallHeaders returns an invocation without a function.
func parseCallHeaders(h http.Header, c Caller) (*api.Invocation, error) {
	inv := &api.Invocation{ID: c.RequestID, Tenant: c.Tenant, Depth: c.Depth, Parent: c.Parent}
	bad := func(header, value, want string) error {
		if len(value) > 80 {
			value = value[:80] + "..."
		}
		return fmt.Errorf("%w: header %s %q: want %s", api.ErrInvalid, header, value, want)
	}
	if v := h.Get("X-Deadline-Ms"); v != "" {
		ms, err := strconv.ParseInt(v, 10, 64)
		if err != nil || ms > MaxDeadlineMs {
			return nil, bad("X-Deadline-Ms", v,
				fmt.Sprintf("the remaining milliseconds, a whole number up to %d", MaxDeadlineMs))
		}
		if ms <= 0 {
			return nil, fmt.Errorf("%w: header X-Deadline-Ms %d: the deadline had passed when the call arrived",
				api.ErrDeadline, ms)
		}
		inv.BudgetMs = ms
	}
	if v := h.Get("X-Priority"); v != "" {
		p, err := strconv.ParseUint(v, 10, 8)
		if err != nil || p > 9 {
			return nil, bad("X-Priority", v, "0-9")
		}
		inv.Priority = uint8(p)
	}
	for _, f := range [...]struct {
		header string
		to     *string
	}{{"Idempotency-Key", &inv.IdemKey}, {"X-Affinity-Key", &inv.Affinity}} {
		v := h.Get(f.header)
		if !printable(v, api.MaxKeyLen) {
			return nil, bad(f.header, v, fmt.Sprintf("up to %d printable ASCII characters", api.MaxKeyLen))
		}
		*f.to = v
	}
	if inv.IdemKey == "" {
		inv.IdemKey = eventKey(h)
		inv.Event = inv.IdemKey != ""
	}
	// an invalid traceparent is ignored, as the standard demands: the function begins a new trace
	if v := h["Traceparent"]; len(v) == 1 && validTrace(v[0]) {
		inv.Trace = v[0]
	}
	inv.Async = prefersAsync(h.Values("Prefer"))
	return inv, nil
}

// eventKey returns the idempotency key of a CloudEvent in binary mode. Events with the same source and id are the same
// event, so a sender may retry one. Both are hashed, because they may be longer than a key.
func eventKey(h http.Header) string {
	id, source := h.Get("Ce-Id"), h.Get("Ce-Source")
	if id == "" || source == "" {
		return ""
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", source, id))
	return "ce-" + hex.EncodeToString(sum[:])
}

// attributes returns the attributes of a CloudEvent in binary mode as a client context, because the payload has only
// the event's data. Without an event it returns "".
func attributes(h http.Header) string {
	if h.Get("Ce-Id") == "" {
		return ""
	}
	custom := map[string]string{}
	for k, values := range h {
		if strings.HasPrefix(k, "Ce-") {
			custom[strings.ToLower(k)] = attribute(strings.Join(values, ","))
		}
	}
	doc, _ := json.Marshal(map[string]any{"custom": custom}) // has only strings
	return string(doc)
}

// prefersAsync looks for respond-async in the Prefer headers. RFC 7240 allows several lines, any case and parameters.
func prefersAsync(lines []string) bool {
	for _, line := range lines {
		for p := range strings.SplitSeq(line, ",") {
			name, _, _ := strings.Cut(p, ";")
			if strings.EqualFold(strings.TrimSpace(name), "respond-async") {
				return true
			}
		}
	}
	return false
}

func printable(s string, limit int) bool {
	return len(s) <= limit && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' })
}

// validTrace checks the form of a W3C traceparent. Versions after 00 begin like version 00 and may be longer.
func validTrace(s string) bool {
	if len(s) < 55 || len(s) > 128 || s[2] != '-' || s[35] != '-' || s[52] != '-' || s[:2] == "ff" {
		return false
	}
	if len(s) > 55 && (s[55] != '-' || s[:2] == "00") {
		return false
	}
	for i, c := range s[:55] {
		if i == 2 || i == 35 || i == 52 {
			continue
		}
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return s[3:35] != strings.Repeat("0", 32) && s[36:52] != strings.Repeat("0", 16)
}

// SplitName returns the parts of NAME or NAME:QUALIFIER. The qualifier is the number of a version, or an alias.
func SplitName(s string) (name, qualifier string, err error) {
	name, qualifier, qualified := strings.Cut(s, ":")
	if err := api.CheckFunction(name); err != nil {
		return "", "", err
	}
	if _, isVersion := api.ParseVersion(qualifier); qualified && !isVersion {
		err = api.CheckAlias(qualifier)
	}
	return name, qualifier, err
}

// maxChangeKey limits the idempotency key of a deployment or removal, because the coordinators store it.
const maxChangeKey = 64

// ChangeID returns what makes a change safe to retry: the caller's idempotency key, or else the request's own id.
func ChangeID(r *http.Request, c Caller) (string, error) {
	k := r.Header.Get("Idempotency-Key")
	if !printable(k, maxChangeKey) {
		return "", fmt.Errorf("%w: header Idempotency-Key: want up to %d printable ASCII characters",
			api.ErrInvalid, maxChangeKey)
	}
	if k == "" {
		return c.RequestID, nil
	}
	return "k:" + k, nil
}
