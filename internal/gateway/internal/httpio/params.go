package httpio

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/rubato-faas/rubato/api"
)

// MaxJSON limits JSON bodies that are not payloads.
const MaxJSON = 64 << 10

// ReadJSON rejects unknown fields.
func ReadJSON(r *http.Request, v any) error {
	body := http.MaxBytesReader(nil, r.Body, MaxJSON)
	d := json.NewDecoder(body)
	d.DisallowUnknownFields()
	err := d.Decode(v)
	if IsTooLarge(err) {
		return fmt.Errorf("%w: body of more than %d bytes, its limit", api.ErrTooLarge, MaxJSON)
	}
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: no body: want a JSON object", api.ErrInvalid)
	}
	if err != nil {
		return fmt.Errorf("%w: body: %w", api.ErrInvalid, err)
	}
	_, _ = io.Copy(io.Discard, body) // read to the end, so that the connection can serve the next request
	return nil
}

// BoolParam reads a query parameter that is true or false. Without the parameter it is false.
func BoolParam(r *http.Request, name string) (bool, error) {
	v := r.URL.Query().Get(name)
	if v == "" {
		return false, nil
	}
	b, err := strconv.ParseBool(v)
	if err != nil {
		return false, fmt.Errorf("%w: %s=%.40q: want true or false", api.ErrInvalid, name, v)
	}
	return b, nil
}

// CountParam reads a query parameter from 1 to limit. Without the parameter it returns fallback.
func CountParam(r *http.Request, name string, fallback, limit int) (int, error) {
	v := r.URL.Query().Get(name)
	if v == "" {
		return fallback, nil
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < 1 || n > limit {
		return 0, fmt.Errorf("%w: %s=%q: want 1-%d", api.ErrInvalid, name, v, limit)
	}
	return n, nil
}
