package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/httpevent"
	"github.com/rubato-faas/rubato/internal/base/httptext"
)

// event is what a function gets for an HTTP request: the payload format 2.0 of AWS.
type event struct {
	Version        string            `json:"version"`
	RouteKey       string            `json:"routeKey"`
	RawPath        string            `json:"rawPath"`
	RawQueryString string            `json:"rawQueryString"`
	Cookies        []string          `json:"cookies,omitempty"`
	Headers        map[string]string `json:"headers"`
	Query          map[string]string `json:"queryStringParameters,omitempty"`
	Parameters     map[string]string `json:"pathParameters,omitempty"`
	Context        eventContext      `json:"requestContext"`
	Body           any               `json:"body,omitempty"` // a string, or bytes, which become Base64
	IsBase64       bool              `json:"isBase64Encoded"`
}

type eventContext struct {
	AccountID  string    `json:"accountId"`
	APIID      string    `json:"apiId"`
	DomainName string    `json:"domainName"`
	HTTP       eventHTTP `json:"http"`
	RequestID  string    `json:"requestId"`
	RouteKey   string    `json:"routeKey"`
	Stage      string    `json:"stage"`
	Time       string    `json:"time"`
	TimeEpoch  int64     `json:"timeEpoch"`
}

type eventHTTP struct {
	Method    string `json:"method"`
	Path      string `json:"path"`
	Protocol  string `json:"protocol"`
	SourceIP  string `json:"sourceIp"`
	UserAgent string `json:"userAgent"`
}

// event describes a request to the function, as a JSON document.
func (v *urlRequest) event(r *http.Request, id string, body []byte, at time.Time) ([]byte, error) {
	describe := v.httpEvent
	if v.rest {
		describe = v.restEvent
	}
	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false) // it would make HTML in bodies longer
	if err := enc.Encode(describe(r, id, body, at)); err != nil {
		return nil, fmt.Errorf("event: %w", err)
	}
	if n := out.Len(); n > api.MaxPayloadBytes {
		return nil, fmt.Errorf("%w: the request is an event of %d bytes for the function: want at most %d, "+
			"which is about %d of binary data", api.ErrTooLarge, n, api.MaxPayloadBytes, api.MaxPayloadBytes/4*3)
	}
	return out.Bytes(), nil
}

// restEvent returns an event of payload format 1.0. As from a REST API, text of any type comes as it is.
func (v *urlRequest) restEvent(r *http.Request, id string, body []byte, at time.Time) any {
	header := v.requestHeader(r)
	delete(header, api.RemoteAddrHeader)
	if header.Set("Host", r.Host); r.Header["Content-Length"] != nil {
		header.Set("Content-Length", r.Header.Get("Content-Length"))
	}
	e := httpevent.Request{
		ID: id, Function: v.name, Method: r.Method, Protocol: r.Proto, Path: v.path, Query: r.URL.RawQuery,
		SourceIP: v.remoteAddr, Header: header, Time: at, Route: v.route, Spellings: v.spellings,
	}
	switch {
	case len(body) == 0:
	case isText("", body):
		e.Body = string(body)
	default:
		e.Body = body
	}
	return e.REST()
}

// httpEvent returns an event of payload format 2.0.
func (v *urlRequest) httpEvent(r *http.Request, id string, body []byte, at time.Time) any {
	key := v.route.Key()
	e := event{
		Version: api.EventFormat2, RouteKey: key, RawPath: v.path, RawQueryString: escaped(r.URL.RawQuery),
		Headers: v.headers(r), Parameters: v.route.Decoded(), Context: eventContext{
			AccountID: "anonymous", APIID: v.name, DomainName: httptext.UTF8(r.Host), RequestID: id, RouteKey: key,
			Stage: httpevent.Default, Time: at.UTC().Format(httpevent.TimeLayout), TimeEpoch: at.UnixMilli(),
			HTTP: eventHTTP{
				Method: r.Method, Path: v.path, Protocol: r.Proto, SourceIP: v.remoteAddr, UserAgent: httptext.UTF8(r.UserAgent()),
			},
		},
	}
	for _, line := range r.Header.Values("Cookie") {
		for c := range strings.SplitSeq(line, ";") {
			if c = strings.TrimSpace(c); c != "" {
				e.Cookies = append(e.Cookies, httptext.UTF8(c))
			}
		}
	}
	e.Query = httptext.Query(r.URL.RawQuery)
	switch {
	case len(body) == 0:
	case isText(r.Header.Get("Content-Type"), body):
		e.Body = string(body)
	default:
		e.Body, e.IsBase64 = body, true
	}
	return &e
}

// headers returns the headers of an event: names in lower case, and several lines as one.
func (v *urlRequest) headers(r *http.Request) map[string]string {
	header := v.requestHeader(r)
	delete(header, "Cookie") // these have fields of their own
	delete(header, api.RemoteAddrHeader)
	out := make(map[string]string, len(header)+2)
	isEvent := r.Header.Get("Ce-Id") != ""
	for k, values := range header {
		if value := strings.Join(values, ","); isEvent && strings.HasPrefix(k, "Ce-") {
			out[strings.ToLower(k)] = attribute(value)
		} else {
			out[strings.ToLower(k)] = httptext.UTF8(value)
		}
	}
	if out["host"] = httptext.UTF8(r.Host); r.Header["Content-Length"] != nil {
		out["content-length"] = r.Header.Get("Content-Length")
	}
	return out
}

// attribute decodes an attribute of a CloudEvent in binary mode: it may be quoted, and has percent-encoding. Only the
// function gets the decoded form. An event's key uses the raw form, so that all gateways derive the same one.
func attribute(value string) string {
	if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
		value = quotedPair.ReplaceAllString(value[1:len(value)-1], "$1")
	}
	return httptext.Unescape(value)
}

var quotedPair = regexp.MustCompile(`\\(.)`)

// isText reports whether the function gets a body as text. Others come as Base64. Text has no control characters: JSON
// would need six bytes for each, so a small body could take up much memory.
func isText(contentType string, body []byte) bool {
	control := func(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' }
	if !utf8.Valid(body) || bytes.ContainsFunc(body, control) {
		return false
	}
	if contentType == "" {
		return true
	}
	t, _, err := mime.ParseMediaType(contentType)
	if err != nil {
		return false
	}
	return strings.HasPrefix(t, "text/") || strings.HasSuffix(t, "+json") || strings.HasSuffix(t, "+xml") ||
		slices.Contains(textTypes, t)
}

var textTypes = []string{
	"application/json", "application/xml", "application/javascript", "application/x-www-form-urlencoded",
}

// escaped encodes what is not ASCII in a query, so that it stays the same as JSON.
func escaped(query string) string {
	if !strings.ContainsFunc(query, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return query
	}
	var b strings.Builder
	for i := range len(query) {
		if c := query[i]; c < utf8.RuneSelf {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}
