package gateway

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// reply is a function's response to an HTTP request.
type reply struct {
	status int
	header http.Header
	body   []byte
}

// reply sends the function's response. If it cannot be sent as HTTP, nothing is sent and the error is api.ErrFunction.
func (u *functionURLs) reply(w http.ResponseWriter, r *http.Request, c Caller, v *urlRequest, a *wire.Response) error {
	result, unread := a.Result, a.Streams
	defer func() {
		if unread { // the response has no body, or is invalid
			u.calls.stop(r.Context(), a)
		}
	}()
	if a.ResultRef != "" {
		stored, info, err := u.calls.results.Get(r.Context(), a.ResultRef)
		if err != nil {
			return fmt.Errorf("result: %w", err)
		}
		defer stored.Close()
		in := u.admission.Meter(c.Tenant, stored)
		defer in.Release()
		whole := bytes.NewBuffer(make([]byte, 0, min(info.Bytes, api.MaxPayloadBytes)+bytes.MinRead))
		if _, err := whole.ReadFrom(in); err != nil { // to the end, where the store checks the digest
			return fmt.Errorf("result: %w", err)
		}
		result = whole.Bytes()
	}
	p, err := parseReply(result, v.rest)
	if err != nil {
		return err
	}
	outcomeOf(r.Context()).responded(p.status)
	h := w.Header()
	v.copyResponseHeader(h, p.header)
	if p.status == http.StatusNoContent || p.status == http.StatusNotModified { // they have no body
		h.Del("Content-Type")
		w.WriteHeader(p.status)
		return nil
	}
	if a.Streams {
		if n := p.header.Get("Content-Length"); n != "" {
			h.Set("Content-Length", n)
		}
	} else if r.Method != http.MethodHead || len(p.body) > 0 { // without a body, it is not known what GET would give
		h.Set("Content-Length", strconv.Itoa(len(p.body)))
	}
	w.WriteHeader(p.status)
	if r.Method == http.MethodHead {
		return nil
	}
	err = u.pacer.Send(w, bytes.NewReader(p.body))
	if err == nil && a.Streams {
		unread, err = false, u.calls.CopyRest(r.Context(), u.pacer.Writer(w), a)
	}
	if err != nil {
		panic(http.ErrAbortHandler) // closes the connection, so that half a body does not look complete
	}
	return nil
}

// parseReply reads {statusCode, headers, cookies, body, isBase64Encoded}, or a streamed response, in which the body
// follows after api.StreamSeparator. Anything without a statusCode is a body. With rest it reads payload format 1.0,
// which adds multiValueHeaders, and needs a statusCode and a string as the body.
func parseReply(result []byte, rest bool) (*reply, error) {
	p := &reply{status: http.StatusOK, header: http.Header{}, body: result}
	head, body, streamed := bytes.Cut(result, []byte(api.StreamSeparator))
	if streamed = streamed && httpio.IsJSON(head); streamed {
		result = head
	}
	fields := map[string]json.RawMessage{} // not a struct: its fields would match in any case
	valid := httpio.IsJSON(result)
	if !valid || json.Unmarshal(result, &fields) != nil || fields["statusCode"] == nil {
		if rest {
			return nil, badReply("want an object with a statusCode, because the event format is %s", api.EventFormat1)
		}
		p.header.Set("Content-Type", typeOf(result, valid))
		return p, nil
	}
	status, err := strconv.Atoi(strings.Trim(string(fields["statusCode"]), `"`)) // some functions send text
	if err != nil || status < 200 || status > 599 {
		return nil, badReply("statusCode %.40s: want 200-599", fields["statusCode"])
	}
	p.status = status
	if err := p.setHeaders(fields["headers"], fields["cookies"]); err != nil {
		return nil, err
	}
	if rest {
		if err := p.addREST(fields); err != nil {
			return nil, err
		}
	}
	if streamed {
		if p.body = body; p.header.Get("Content-Type") == "" && len(body) > 0 {
			p.header.Set("Content-Type", typeOf(body, false))
		}
		return p, nil
	}
	return p, p.setBody(fields["body"], string(fields["isBase64Encoded"]) == "true")
}

func badReply(format string, args ...any) error {
	return fmt.Errorf("%w: the function's response: "+format, append([]any{api.ErrFunction}, args...)...)
}

func (p *reply) setHeaders(rawHeaders, rawCookies json.RawMessage) error {
	var headers map[string]any
	var cookies []string
	if err := decode(rawHeaders, &headers); err != nil {
		return badReply("headers: want an object: %w", err)
	}
	if err := decode(rawCookies, &cookies); err != nil {
		return badReply("cookies: want a list of strings: %w", err)
	}
	for _, k := range slices.Sorted(maps.Keys(headers)) { // the order counts for names that differ only in case
		if err := putHeader(p.header.Set, k, headers[k]); err != nil {
			return err
		}
	}
	for _, c := range cookies {
		if !httpguts.ValidHeaderFieldValue(c) {
			return badReply("cookie %.80q: want no line breaks", c)
		}
		p.header.Add("Set-Cookie", c)
	}
	return nil
}

// putHeader passes a valid header to put.
func putHeader(put func(name, value string), name string, v any) error {
	switch v.(type) {
	case nil: // a header without a value, as from headers.get("origin")
		return nil
	case string, json.Number, bool:
	default:
		return badReply("header %.80q: want a string", name)
	}
	value := fmt.Sprint(v)
	if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
		return badReply("header %.80q: %.80q: want a name of letters, digits and '-', and a value without line breaks",
			name, value)
	}
	put(name, value)
	return nil
}

// addREST applies the rules of payload format 1.0. A value that is in both headers and multiValueHeaders is sent once.
func (p *reply) addREST(fields map[string]json.RawMessage) error {
	body := fields["body"]
	if len(body) > 0 && body[0] != '"' && string(body) != "null" {
		return badReply("body: want a string, because the event format is %s", api.EventFormat1)
	}
	var lists map[string][]any
	if err := decode(fields["multiValueHeaders"], &lists); err != nil {
		return badReply("multiValueHeaders: want an object of lists: %w", err)
	}
	all := http.Header{}
	for _, k := range slices.Sorted(maps.Keys(lists)) {
		for _, v := range lists[k] {
			if err := putHeader(all.Add, k, v); err != nil {
				return err
			}
		}
	}
	for k, values := range all {
		if single := p.header[k]; len(single) != 1 || !slices.Contains(values, single[0]) {
			values = append(values, single...)
		}
		p.header[k] = values
	}
	if p.header.Get("Content-Type") == "" && len(body) > 0 {
		p.header.Set("Content-Type", "application/json")
	}
	return nil
}

// setBody takes a string, or any other JSON as it is.
func (p *reply) setBody(raw json.RawMessage, encoded bool) error {
	p.body = raw
	switch {
	case len(raw) == 0 || string(raw) == "null":
		p.body = nil
	case raw[0] == '"':
		var s string
		if err := json.Unmarshal(raw, &s); err != nil {
			return badReply("body: %w", err)
		}
		p.body = []byte(s)
	}
	if encoded {
		b, err := io.ReadAll(base64.NewDecoder(base64.StdEncoding, bytes.NewReader(p.body)))
		if err != nil {
			return badReply("body: want Base64, because isBase64Encoded is true: %w", err)
		}
		p.body = b
	}
	if p.header.Get("Content-Type") == "" && len(p.body) > 0 {
		p.header.Set("Content-Type", typeOf(p.body, !encoded && httpio.IsJSON(p.body)))
	}
	return nil
}

// typeOf returns the type of a body for which the function names none. It is never HTML.
func typeOf(b []byte, asJSON bool) string {
	switch {
	case asJSON:
		return "application/json"
	case utf8.Valid(b):
		return "text/plain; charset=utf-8"
	}
	return "application/octet-stream"
}

func decode(raw json.RawMessage, to any) error {
	if len(raw) == 0 {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber() // so that large numbers stay as they are
	return d.Decode(to)
}
