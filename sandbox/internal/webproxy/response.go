package webproxy

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
	"github.com/rubato-faas/rubato/sandbox/internal/stage"
)

// readResponse reads a whole response. For an event, the result is a response of AWS Lambda for HTTP. Otherwise it is
// the body, or an error document.
func readResponse(resp *http.Response, isEvent bool, res *sandbox.Result) error {
	body, err := readBody(resp)
	switch {
	case err != nil:
	case isEvent:
		h := headOf(resp)
		if h.Body = string(body); !utf8.Valid(body) {
			h.Body, h.IsBase64 = base64.StdEncoding.EncodeToString(body), true
		}
		res.Payload, err = json.Marshal(h)
	case resp.StatusCode < http.StatusBadRequest:
		res.Payload = body
	default:
		res.FunctionError = stage.ErrorDocument("HTTP "+resp.Status, string(body[:min(len(body), stage.MaxErrorBytes)]))
	}
	return err
}

func readBody(resp *http.Response) ([]byte, error) {
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, api.MaxPayloadBytes+1))
	if err != nil {
		return nil, fmt.Errorf("the answer was cut off: %w", err)
	}
	if len(body) > api.MaxPayloadBytes {
		return nil, fmt.Errorf("%w: the server's answer: above %d bytes", api.ErrTooLarge, api.MaxPayloadBytes)
	}
	return body, nil
}

// streamResponse makes a streamed response of AWS Lambda: a JSON document with status and headers, a separator, and the
// body or its beginning. If res.Rest has more, closing it calls onClose.
func streamResponse(resp *http.Response, res *sandbox.Result, onClose func()) error {
	head, err := json.Marshal(headOf(resp))
	if err != nil {
		return errors.Join(err, resp.Body.Close())
	}
	var first []byte
	if resp.ContentLength >= 0 && resp.ContentLength <= stage.MaxBufferedBytes {
		first, err = readBody(resp)
	} else {
		body, complete := stage.NewStream(resp.Body, onClose), false
		if first, complete, err = body.Start(); err != nil || complete {
			err = errors.Join(err, body.Close())
		} else {
			res.Rest = body
		}
	}
	res.Payload = slices.Concat(head, []byte(api.StreamSeparator), first)
	return err
}

// head is a response of AWS Lambda for HTTP.
type head struct {
	Status  int               `json:"statusCode"`
	Headers map[string]string `json:"headers"`
	Cookies []string          `json:"cookies,omitempty"`
	// The body is here only if the response does not stream.
	Body     string `json:"body,omitempty"`
	IsBase64 bool   `json:"isBase64Encoded,omitempty"`
}

func headOf(resp *http.Response) head {
	h := head{Status: resp.StatusCode, Headers: map[string]string{}, Cookies: resp.Header["Set-Cookie"]}
	for k, values := range resp.Header {
		if k != "Set-Cookie" {
			h.Headers[k] = strings.ToValidUTF8(strings.Join(values, ", "), "?")
		}
	}
	return h
}
