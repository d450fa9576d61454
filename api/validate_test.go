package api

import (
	"errors"
	"io"
	"testing"
)

func TestValidatorReportsAllErrors(t *testing.T) {
	v := Validator{Prefix: "http: "}
	v.Require(true, "port %d", 80)
	if v.Add(nil); v.Err() != nil {
		t.Fatalf("valid input: %v", v.Err())
	}
	v.Require(false, "port %d: %w", 0, io.EOF)
	v.Add(nil, ErrTooLarge)
	err := v.Err()
	if want := "invalid: http: port 0: EOF\ntoo large"; err == nil || err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
	for _, kind := range []error{ErrInvalid, io.EOF, ErrTooLarge} {
		if !errors.Is(err, kind) {
			t.Errorf("%q does not wrap %q", err, kind)
		}
	}
}
