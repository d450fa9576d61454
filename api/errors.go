package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// The kinds of errors. Wrap them with %w. CodeOf turns them into codes for callers.
var (
	// ErrInvalid: the request is wrong. Sending it again cannot help.
	ErrInvalid = errors.New("invalid")
	// ErrNotFound: no such function, object, invocation or tenant.
	ErrNotFound = errors.New("not found")
	// ErrExists: what a request would create already exists.
	ErrExists = errors.New("exists already")
	// ErrMismatch: the idempotency key was used before, with another payload, other inputs or another JWT.
	ErrMismatch = errors.New("mismatch")
	// ErrPrecondition: the function or resource has changed since the caller read it. See Precondition.
	ErrPrecondition = errors.New("precondition failed")
	// ErrTooLarge: a body or result is above its limit.
	ErrTooLarge = errors.New("too large")
	// ErrDenied: the credential is missing, unknown or not allowed to do this.
	ErrDenied = errors.New("denied")
	// ErrOverloaded: a limit is reached. Try again later.
	ErrOverloaded = errors.New("overloaded")
	// ErrUnavailable: there is no leader or no suitable node, or one of them failed during the call.
	ErrUnavailable = errors.New("unavailable")
	// ErrDeadline: the caller's deadline or the function's timeout passed.
	ErrDeadline = errors.New("deadline exceeded")
	// ErrCanceled: the caller disconnected, or canceled the call.
	ErrCanceled = errors.New("canceled")
	// ErrFunction: the function returned an error or crashed.
	ErrFunction = errors.New("function failed")
	// ErrFenced: the sender's epoch is lower than one seen before.
	ErrFenced = errors.New("fenced: lower epoch")
)

// ErrCutOff is an ErrUnavailable that may last: this site needs the hub for the request, and does not reach it.
var ErrCutOff = fmt.Errorf("%w: this site has no link to the hub, which keeps all functions and settings. "+
	"Calls, inputs of this site, logs and explain go on here", ErrUnavailable)

// ErrNoSpace is an ErrUnavailable that lasts until somebody frees space on the disks of the NATS servers.
var ErrNoSpace = fmt.Errorf("%w: not enough disk space", ErrUnavailable)

// Code is an error code for callers.
type Code string

// The codes. Each belongs to an error above, except CodeOK and CodeInternal.
const (
	CodeOK          Code = ""
	CodeInvalid     Code = "invalid"
	CodeNotFound    Code = "not_found"
	CodeExists      Code = "exists"
	CodeMismatch    Code = "mismatch"
	CodeTooLarge    Code = "too_large"
	CodeDenied      Code = "denied"
	CodeOverloaded  Code = "overloaded"
	CodeUnavailable Code = "unavailable"
	CodeDeadline    Code = "deadline"
	CodeCanceled    Code = "canceled"
	CodeFunction    Code = "function_error"
	CodeFenced      Code = "fenced"
	CodeInternal    Code = "internal"

	CodePrecondition Code = "precondition_failed"
)

var codes = []struct {
	code Code
	err  error
}{
	{CodeInvalid, ErrInvalid}, {CodeNotFound, ErrNotFound}, {CodeExists, ErrExists}, {CodeTooLarge, ErrTooLarge},
	{CodeMismatch, ErrMismatch}, {CodeDenied, ErrDenied}, {CodeOverloaded, ErrOverloaded},
	{CodeUnavailable, ErrUnavailable}, {CodePrecondition, ErrPrecondition},
	{CodeDeadline, ErrDeadline}, {CodeCanceled, ErrCanceled}, {CodeFunction, ErrFunction}, {CodeFenced, ErrFenced},
}

// CodeOf returns the code of an error: CodeOK for nil, and CodeInternal for an error of no kind above.
func CodeOf(err error) Code {
	if err == nil {
		return CodeOK
	}
	for _, c := range codes {
		if errors.Is(err, c.err) {
			return c.code
		}
	}
	return CodeInternal
}

// Err returns an error of the code's kind with a message, or nil for CodeOK. A message that already names the kind, as
// that of a wrapped error does, stays as it is.
func (c Code) Err(msg string) error {
	if c == CodeOK {
		return nil
	}
	for _, k := range codes {
		if k.code == c {
			return fmt.Errorf("%w: %s", k.err, strings.TrimPrefix(msg, k.err.Error()+": "))
		}
	}
	return fmt.Errorf("internal: %s", msg)
}

// ContextErr returns ctx.Err() as an ErrDeadline or an ErrCanceled, or nil if ctx is not done.
func ContextErr(ctx context.Context) error {
	switch err := ctx.Err(); {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return Hide(fmt.Errorf("%w: %w", ErrDeadline, err), ErrDeadline.Error())
	default:
		return Hide(fmt.Errorf("%w: %w", ErrCanceled, err), ErrCanceled.Error())
	}
}
