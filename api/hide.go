package api

import (
	"errors"
	"strings"
)

// Hide returns an error that wraps cause, but whose message is text. Messages of errors reach callers on many paths:
// responses, stored results, dead letters. So the code that receives an error from NATS, raft or a context hides its
// text, which has internal names and tells a caller nothing. Logs restore it with Detail.
func Hide(cause error, text string) error { return &hidden{cause, text} }

type hidden struct {
	cause error
	text  string
}

func (h *hidden) Error() string { return h.text }
func (h *hidden) Unwrap() error { return h.cause }

// IsHidden reports whether Detail has more to say about err than its message.
func IsHidden(err error) bool { return errors.As(err, new(*hidden)) }

// Detail returns the message that err would have without Hide. It is for operators.
func Detail(err error) string {
	var inner []error
	switch e := err.(type) { //nolint:errorlint // this walks the tree
	case *hidden:
		return Detail(e.cause)
	case interface{ Unwrap() error }:
		inner = []error{e.Unwrap()}
	case interface{ Unwrap() []error }:
		inner = e.Unwrap()
	}
	done, rest := "", err.Error()
	for _, e := range inner {
		if !IsHidden(e) {
			continue
		}
		if before, after, ok := strings.Cut(rest, e.Error()); ok {
			done, rest = done+before+Detail(e), after
		}
	}
	return done + rest
}
