// Package handover lets a nested call follow the leadership of its zone, so that it does not depend on a scheduler that
// shuts down. zoned puts a Request into the context of each one. The session moves it to the next leader, whose gateway
// serves the same request again and continues its call.
package handover

import (
	"context"
	"sync/atomic"
)

// Call is the state of a request's call that the next leader needs. It travels as JSON.
type Call struct {
	// Resumed is set if a leader may have started the call. The other fields are those of api.Invocation.
	Resumed      bool    `json:"resumed"`
	ID           string  `json:"id"`
	BudgetMs     int64   `json:"budget_ms"`
	WaitedMs     float64 `json:"waited_ms"`
	MayHaveEnded bool    `json:"may_have_ended"`
}

// Request is a function's request that a scheduler serves. A nil Request never moves. It is safe for concurrent use.
type Request struct {
	earlier *Call
	send    func(Call) bool
	moved   atomic.Bool
}

type contextKey struct{}

// NewContext adds a Request to ctx. earlier is nil unless another scheduler has handed the request over. send passes it
// to the leader, and returns false if that has certainly not accepted it.
func NewContext(ctx context.Context, earlier *Call, send func(Call) bool) context.Context {
	return context.WithValue(ctx, contextKey{}, &Request{earlier: earlier, send: send})
}

// FromContext returns nil unless ctx is that of a nested call.
func FromContext(ctx context.Context) *Request {
	r, _ := ctx.Value(contextKey{}).(*Request)
	return r
}

// Earlier returns the call that another scheduler has made for the request, or nil.
func (r *Request) Earlier() *Call {
	if r == nil {
		return nil
	}
	return r.earlier
}

// Move offers the request to the leader, and reports whether it has moved.
func (r *Request) Move(c Call) bool {
	if r != nil && r.send(c) {
		r.moved.Store(true)
	}
	return r.Moved()
}

// Moved reports whether another scheduler serves the request now. This one must then neither respond to it, nor delete
// its stored bodies.
func (r *Request) Moved() bool { return r != nil && r.moved.Load() }
