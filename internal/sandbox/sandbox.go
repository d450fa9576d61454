// Package sandbox defines how functions run on a node. There are three runtimes: process runs binaries that use the AWS
// Lambda Runtime API, wasm runs WASI modules in wazero, and fake only waits for given times. All of them pass the tests
// in sandboxtest. The models of an attached server are sandboxes without a runtime: see package attached. This package
// decides nothing: nodeagent decides, and noded executes.
package sandbox

import (
	"context"
	"io"
	"iter"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// Runtime makes sandboxes of one kind on one node. It is safe for concurrent use.
type Runtime interface {
	// Prepare makes an artifact ready to start. It is idempotent. The function's layers are in the directory
	// "layers" beside the artifact, named by their digests.
	// wasm compiles the module, and keeps the machine code on disk, so that no artifact is compiled twice.
	// process checks the file and makes it executable.
	Prepare(ctx context.Context, fn *api.Function, artifact string) error
	// Start starts a warm sandbox of a prepared function. out receives what the function prints outside of calls.
	Start(ctx context.Context, fn *api.Function, artifact string, out Output) (Sandbox, error)
	// Forget drops what Prepare made from the artifact with this digest. The node's loop calls it, so it must not wait
	// for other calls, or until many files are removed.
	Forget(digest string)
	// Isolation returns a comma-separated list of the isolation mechanisms: "wasm", or one of api.Isolations, and
	// "cgroup" if the kernel limits its memory.
	Isolation() string
	// Close drops everything. Close all sandboxes first.
	Close() error
}

// Capabilities is implemented by a Runtime whose features depend on the node.
type Capabilities interface {
	// Capabilities returns what its node can report in api.Labels.Runs. The list can grow. It must be fast:
	// each heartbeat calls it.
	Capabilities() []string
}

// TenantForgetter is implemented by a Runtime that keeps files for each tenant of an artifact.
type TenantForgetter interface {
	// ForgetTenant removes those of a tenant that has no sandboxes, also if other tenants use the same artifacts.
	ForgetTenant(tenant string)
}

// MemoryLimited is implemented by a Runtime whose sandboxes can share limits below the machine's memory, such as that
// of a systemd unit or a pod.
type MemoryLimited interface {
	// AvailableMemory yields each limit, and how much of it is free or reclaimable, in bytes. Each heartbeat calls it.
	AvailableMemory() iter.Seq2[int64, int64]
}

// CPUMeter is implemented by a Runtime whose sandboxes can compute outside of calls.
type CPUMeter interface {
	// TakeCPU passes to add what they have used since its last call, including those that have exited or did not start.
	// It returns false if the node cannot meter that.
	TakeCPU(add func(tenant, function string, cpu time.Duration)) bool
}

// Input is one input object of a call, as a file on the node.
type Input struct {
	// Name is the file's name in the function's inputs directory. It is unique and has no slash.
	Name string
	// Path is the node's cached copy. It must not be modified.
	Path string
}

// Call is one invocation, as a sandbox gets it.
type Call struct {
	ID      string
	Tenant  string // of the caller
	Payload []byte
	Inputs  []Input
	// Deadline is the time at which the function is stopped.
	Deadline time.Time
	// Trace is the call's W3C traceparent, or empty. WASM reactors do not get it.
	Trace string
	ARN   string // the function's name in AWS's format, see ARN
	// Context is a JSON object from the caller, or empty. wasm drops it.
	Context string
	// Streams: the caller accepts a streamed result.
	Streams bool
	// HTTP makes the call a request to a web server. Payload is its body, or the beginning.
	HTTP *api.HTTPRequest
	// Log receives what the call writes to stdout and stderr, as it is written, from one goroutine at a time. It has
	// all of it when Invoke returns, and gets nothing later. It must not block, and can be nil. Web servers and
	// sandboxes that run several calls at once use their Output instead.
	Log io.Writer
}

// Result is what a function returns. An error that it returns is a result too, and its sandbox still works.
// If the function exits after its result, the next call fails with ErrNotDelivered.
type Result struct {
	Payload []byte
	// FunctionError is the error document that the function returned ({"errorMessage","errorType"}). If Invoke fails
	// with api.ErrFunction, it is the sandbox's document: the function was above its limits.
	FunctionError []byte
	// HTTP is the head of the response to Call.HTTP. If the request is streamed, it comes later, from Rest.
	HTTP *api.HTTPResponse
	// Rest is what follows after Payload, or nil if that is all. Close it. Until then, the sandbox works on the call.
	// For a request to a web server it is an Exchange.
	Rest Stream
}

// Stream is the remaining body of a streamed result.
type Stream interface {
	// Next returns the next bytes, at most about api.InlineBytes. It returns none if none came within wait. The error
	// is io.EOF at the end, and comes without bytes.
	Next(wait time.Duration) ([]byte, error)
	// Close interrupts a Next that waits.
	Close() error
}

// Exchange is the rest of a request to a web server, in both directions. One goroutine may read while another writes.
type Exchange interface {
	Stream
	// Head returns the head of the response, or nil until Next has received it. Next returns early for it.
	Head() *api.HTTPResponse
	// Trailer returns the response's trailers after Next has returned io.EOF.
	Trailer() api.HTTPHeader
	// Write sends more of a streamed request, or of an upgraded connection. It blocks while the server does not read.
	Write(p []byte) (int, error)
	// CloseWrite ends what Write sends.
	CloseWrite(trailer api.HTTPHeader) error
}

// Output receives what a function writes to stdout and stderr while it starts, between calls, and after a result.
// The text of a call itself goes to Call.Log. Output is called by one goroutine at a time.
// It may keep the text, and must not block. It can be nil.
type Output func(text []byte)

// ReadyNotifier is a Sandbox that reports when its function has finished a call. A function can still work after its
// result.
type ReadyNotifier interface {
	// Ready returns a channel that is closed when the function polls for its next call, or has exited. Each call has a
	// new channel.
	Ready() <-chan struct{}
}

// Server is the Sandbox of a web server.
type Server interface {
	// Accepts waits until the server has taken a connection from its listen queue, or ctx is done. It sends no request.
	// false means only that this is unknown.
	Accepts(ctx context.Context) bool
	// Overdue reports whether the server counts as started only because it still loaded at the timeout.
	Overdue() bool
	// Silent reports whether a single server seems to hang, but is kept since its requests may be long polls. It is
	// fast, and safe for concurrent use.
	Silent() bool
}

// Metered is a Sandbox that reports its resource usage.
type Metered interface {
	// Usage reads the sandbox's resource usage. It can take some 100 µs, so call it after the result is sent. It is
	// safe for concurrent use with Invoke and Close. An error means that the sandbox has exited.
	Usage() (Usage, error)
}

// Usage is the resource usage of all processes of a sandbox. Values that cannot be measured here are 0.
type Usage struct {
	// Memory is the current usage, and Peak the maximum since the start, in bytes. Page cache does not count, since the
	// kernel can reclaim it.
	Memory, Peak int64
	// CPUTime is the CPU time since the start, and CPUWait the time spent waiting for a core. With several threads,
	// both can exceed the elapsed time.
	CPUTime, CPUWait time.Duration
}

// OOMAdjuster is a Sandbox that the kernel's OOM killer can choose before others.
type OOMAdjuster interface {
	// SetIdle(true) makes the OOM killer prefer the sandbox to busy ones, and SetIdle(false) undoes that. Call it
	// between calls. It takes some 50 µs, and does nothing to a sandbox that has exited. A node that shares
	// its CPU by tenant also gives an idle sandbox the least weight.
	SetIdle(idle bool) error
}

// Sandbox is one warm environment. Concurrent calls of Invoke do not exceed the function's concurrency.
type Sandbox interface {
	// Invoke runs one call. If ctx is done first, Invoke stops the function, and returns an error within 200 ms that
	// wraps api.ErrDeadline or api.ErrCanceled (from context.Cause). If the function dies, the error wraps ErrCrashed.
	// After an error the sandbox is broken and must be closed, unless IsRecoverable.
	Invoke(ctx context.Context, c *Call) (*Result, error)
	// Close stops the sandbox and frees its resources. It is idempotent.
	Close() error
}
