package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/chunks"
	"github.com/rubato-faas/rubato/internal/base/pace"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// stopTimeout limits telling a node that the caller has disconnected. If that fails, the node notices by itself later.
const stopTimeout = time.Second

// FlushWriter is a writer that can send what it has buffered.
type FlushWriter interface {
	io.Writer
	Flush() error
}

// CopyRest writes the rest of a streamed result (a.Streams) to out as it arrives. It flushes out first, and after each
// chunk. If the function fails meanwhile, the error wraps api.ErrFunction. If ctx ends or out fails, the node is told
// that nobody needs the rest.
func (s *Calls) CopyRest(ctx context.Context, out FlushWriter, a *wire.Response) error {
	err := s.pull(ctx, a, &wire.Chunk{}, func(c *wire.Chunk) error {
		if len(c.Data) > 0 {
			if _, err := out.Write(c.Data); err != nil {
				return err
			}
		}
		return out.Flush()
	})
	if broken, ok := errors.AsType[*streamError](err); ok {
		return fmt.Errorf("%w: %s", api.ErrFunction, broken.message)
	}
	return err
}

// streamError is a node's reason why a stream is not complete.
type streamError struct {
	code    api.Code
	message string
}

func (e *streamError) Error() string { return e.message }
func (e *streamError) Unwrap() error { return e.code.Err(e.message) }

// pull gives send the chunk first, if it is not nil, and then those of a's stream. A chunk has End only if the stream
// is complete. Otherwise the node is told to stop.
func (s *Calls) pull(
	ctx context.Context, a *wire.Response, first *wire.Chunk, send func(*wire.Chunk) error,
) (err error) {
	pulling, cancel := context.WithCancel(ctx)
	var requests sync.WaitGroup
	defer func() {
		cancel()
		if requests.Wait(); err != nil {
			s.stop(ctx, a)
		}
	}()
	type reply struct {
		chunk *wire.Chunk
		err   error
	}
	var pending []chan reply
	var link pace.Window
	next, wait := 0, wire.MinPullWait
	request := func() {
		p, got := &wire.Pull{ID: a.ID, N: next, WaitMs: wait.Milliseconds()}, make(chan reply, 1)
		next, pending = next+1, append(pending, got)
		ticket := link.Take(api.InlineBytes)
		requests.Go(func() {
			chunk, err := s.invoker.Pull(pulling, a, p)
			if err == nil { // otherwise the stream ends
				ticket.Done(len(chunk.Data))
			}
			got <- reply{chunk, err}
		})
	}
	if request(); first != nil {
		err = send(first)
	}
	for err == nil {
		got := <-pending[0]
		if pending = pending[1:]; got.err != nil {
			err = cmp.Or(context.Cause(ctx), got.err)
			if ctx.Err() == nil || errors.Is(err, api.ErrDeadline) { // otherwise the caller has disconnected
				outcomeOf(ctx).setError(err)
			}
			return err
		}
		c := got.chunk
		if c.Head != nil {
			outcomeOf(ctx).responded(c.Head.Status)
		}
		// Idle connections poll less often. A bulk transfer keeps several chunks in flight, if the link is fast enough.
		if wait = min(2*wait, wire.MaxPullWait); len(c.Data) > 0 {
			wait = wire.MinPullWait
		}
		bulk := len(c.Data) > api.InlineBytes/2
		for !c.End && (len(pending) == 0 || bulk && len(pending) < wire.StreamWindow && link.Fits(api.InlineBytes)) {
			request()
		}
		switch {
		case c.Err != "":
			if len(c.Data) > 0 || c.Head != nil {
				_ = send(&wire.Chunk{Head: c.Head, Data: c.Data}) // the stream fails either way
			}
			err = &streamError{cmp.Or(c.Code, api.CodeFunction), c.Err}
			outcomeOf(ctx).setError(err)
			return err
		case c.End:
			return send(c)
		case len(c.Data) > 0 || c.Head != nil:
			err = send(c)
		}
	}
	return err
}

// stop tells the node that nobody needs the rest of a's stream.
func (s *Calls) stop(ctx context.Context, a *wire.Response) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	if _, err := s.invoker.Pull(ctx, a, &wire.Pull{ID: a.ID, Stop: true}); err != nil {
		s.log.Debug("cannot notify a stream's node that the caller has disconnected", "id", a.ID, "err", err)
	}
}

// bodyStream is the rest of a request: a streamed body, or what a caller sends on an upgraded connection.
type bodyStream struct {
	*chunks.Reader
	memory  *Metered              // of the bytes that were read and have not reached the server
	trailer func() api.HTTPHeader // after the end; may be nil
}

func (a *Admission) newBodyStream(tenant string, body io.ReadCloser) *bodyStream {
	memory := a.Meter(tenant, body)
	return &bodyStream{memory: memory, Reader: chunks.NewReader(struct {
		io.Reader
		io.Closer
	}{memory, body}, func() {})}
}

// close stops reading, and waits for that.
func (u *bodyStream) close() {
	_ = u.Close() // only interrupts a read
	<-u.Done()
	u.memory.Release()
}

// errNotRead ends an upload that the server no longer reads. Its response has the reason.
var errNotRead = errors.New("the server has stopped reading")

// push sends an upload to the node of a's stream, as fast as the server reads it.
func (s *Calls) push(ctx context.Context, a *wire.Response, u *bodyStream) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var requests sync.WaitGroup
	// closed when the request with that number, modulo the size, has its reply
	var window [wire.StreamWindow]chan struct{}
	var link pace.Window
	for n, end := 0, false; !end && ctx.Err() == nil; {
		if earlier := window[n%len(window)]; earlier != nil && !tasks.Await(ctx, earlier) {
			break
		}
		data, err := u.Next(time.Second)
		p := &wire.Pull{ID: a.ID, N: n, Push: true, Data: data, End: errors.Is(err, io.EOF)}
		switch {
		case p.End && u.trailer != nil:
			p.Trailer = u.trailer()
		case p.End:
		case err != nil:
			cancel(httpio.ReadError(err))
			continue
		case len(data) == 0:
			continue
		}
		ticket, _, err := link.Acquire(ctx, len(p.Data), 1)
		if err != nil {
			break
		}
		done := make(chan struct{})
		window[n%len(window)], n, end = done, n+1, p.End
		requests.Go(func() {
			defer close(done)
			defer u.memory.Free(len(p.Data))
			defer ticket.Done(len(p.Data))
			if reply, err := s.invoker.Pull(ctx, a, p); err != nil {
				cancel(err)
			} else if reply.End && !p.End {
				cancel(errNotRead)
			}
		})
	}
	requests.Wait()
	if err := context.Cause(ctx); !errors.Is(err, errNotRead) {
		return err
	}
	return nil
}
