package noded

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/messaging"
)

const (
	// idleAfter is the time without a byte after which a web server's stream is an idle connection.
	idleAfter = 5 * time.Second
	// gatewayTimeout is how long a stream waits for the next request of a gateway that has no reason to pause.
	gatewayTimeout = 30 * time.Second
	// minProgressTimeout is the minimum time that a stream may stall, whatever its function's timeout is.
	minProgressTimeout = 2 * time.Second
)

// Causes of the end of a stream.
var (
	errComplete   = errors.New("the response is complete")
	errCallerLeft = fmt.Errorf("%w: the caller went away", api.ErrCanceled)
)

// streams finds the streams for the requests of gateways. It is safe for concurrent use.
type streams struct {
	conn   *messaging.Conn
	byID   sync.Map // the call's ID -> *stream, while it is open
	closed closedStreams
}

// onPull routes a request to its stream. It never blocks.
func (all *streams) onPull(p *wire.Pull, replyTo string) {
	var w *windows
	if found, open := all.byID.Load(p.ID); open {
		s := found.(*stream)
		if w = s.windows; p.Stop {
			s.cancel(errCallerLeft)
		}
	} else if w = all.closed.find(p.ID); w == nil {
		all.conn.Send(replyTo, &wire.Chunk{End: true, Err: "the stream is closed", Code: api.CodeUnavailable})
		return
	}
	requests := &w.pulls
	if p.Push {
		requests = &w.pushes
	}
	switch {
	case p.Stop:
		all.conn.Send(replyTo, &wire.Chunk{End: true})
	case p.Probe:
		all.conn.Send(replyTo, &wire.Chunk{Pending: requests.holds(p.N)})
	default:
		requests.add(p, replyTo)
	}
}

// stream is the rest of a call after its completion.
type stream struct {
	id      string
	body    sandbox.Stream
	web     bool
	secrets map[string]string // to mask in its error
	timeout time.Duration     // without progress
	cancel  context.CancelCauseFunc
	*windows

	// Times since started.
	started             time.Time
	firstByte, lastByte atomic.Int64
	nextPullBy          atomic.Int64 // 0: the gateway may be waiting for a slow caller

	sentBytes atomic.Int64 // of the response

	hasHead bool        // the gateway has the head of the response
	last    *wire.Chunk // see finish
}

// open makes a stream reachable. Call it before the completion announces the stream. cancel cancels the context of
// serve.
func (all *streams) open(m *wire.Run, ev *nodeagent.Event, body sandbox.Stream,
	cancel context.CancelCauseFunc) *stream {
	s := &stream{
		id: m.Call.ID, body: body, web: m.Fn.Web != nil, timeout: max(m.Fn.Timeout, minProgressTimeout), cancel: cancel,
		started: time.Now().Add(-ev.Took), hasHead: m.Call.HTTP == nil || ev.HTTP != nil, secrets: m.Secrets,
	}
	s.windows = newWindows(all.conn)
	s.sentBytes.Store(int64(len(ev.Result)))
	s.lastByte.Store(int64(ev.Took))
	s.nextPullBy.Store(int64(ev.Took + gatewayTimeout))
	if s.hasHead {
		s.firstByte.Store(int64(ev.Took))
	}
	all.byID.Store(s.id, s)
	return s
}

// finish sends the last chunk. Call it when the core knows that the stream has closed, so that the caller's next call
// finds a free slot.
func (all *streams) finish(s *stream) {
	s.pulls.close(s.last)
	s.pushes.close(&wire.Chunk{End: true})
	all.closed.add(s.id, s.windows)
	all.byID.CompareAndDelete(s.id, s)
}

// serve moves chunks until the response is complete, or ctx is canceled. It calls idle at most once, when the stream
// becomes an idle connection; with isIdle that is at once. It closes the body, and returns EvStreamClosed.
func (s *stream) serve(ctx context.Context, isIdle bool, idle func(nodeagent.Event)) nodeagent.Event {
	var both sync.WaitGroup
	both.Go(func() { s.cancel(s.sendResponse(ctx)) })
	if x, ok := s.body.(sandbox.Exchange); ok {
		both.Go(func() { s.receiveRequest(ctx, x) })
	}
	s.supervise(ctx, isIdle, idle)
	_ = s.body.Close() // its error would be that of the stream, which is known
	both.Wait()
	ev := s.event(nodeagent.EvStreamClosed)
	if s.last == nil {
		s.last = &wire.Chunk{}
	}
	s.last.End = true
	if err := context.Cause(ctx); !errors.Is(err, errComplete) {
		ev.Outcome, ev.Code = classify(err)
		ev.Err = newMask(s.secrets).text(err.Error())
		s.last.Err, s.last.Code = ev.Err, ev.Code
	}
	return ev
}

func (s *stream) age() time.Duration { return time.Since(s.started) }

func (s *stream) event(kind nodeagent.EventKind) nodeagent.Event {
	return nodeagent.Event{
		Kind: kind, ID: s.id, FirstByte: time.Duration(s.firstByte.Load()), Took: s.age(), ResultBytes: s.sentBytes.Load(),
	}
}

// supervise applies the stream's time limits until ctx is canceled.
func (s *stream) supervise(ctx context.Context, isIdle bool, idle func(nodeagent.Event)) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for mayIdle := s.web; ; {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		age := s.age()
		quiet, by := age-time.Duration(s.lastByte.Load()), time.Duration(s.nextPullBy.Load())
		switch {
		case quiet >= s.timeout:
			s.cancel(fmt.Errorf("%w: nothing was sent or received for %v, the function's run timeout",
				api.ErrDeadline, s.timeout))
		case by > 0 && age >= by:
			s.cancel(fmt.Errorf("%w: its gateway has stopped reading", api.ErrCanceled))
		case mayIdle && (isIdle || quiet >= idleAfter && s.firstByte.Load() > 0 || age >= s.timeout):
			mayIdle = false
			idle(s.event(nodeagent.EvStreamIdle))
		}
		wait := min(s.timeout-quiet, gatewayTimeout/3)
		if mayIdle {
			wait = min(wait, max(idleAfter-quiet, time.Second), s.timeout-age)
		}
		timer.Reset(wait)
	}
}

// sendResponse replies to pulls, except to the last one. It returns why the stream ends.
func (s *stream) sendResponse(ctx context.Context) error {
	x, _ := s.body.(sandbox.Exchange)
	for {
		p := s.pulls.next(ctx)
		if p == nil {
			return nil
		}
		s.nextPullBy.Store(0)
		chunk := &wire.Chunk{}
		var err error
		if chunk.Data, err = s.body.Next(p.Wait()); len(chunk.Data) > 0 && len(chunk.Data) <= api.InlineBytes/2 {
			var more []byte
			more, err = s.body.Next(0) // mostly the end, which saves a round trip
			chunk.Data = append(chunk.Data, more...)
		}
		if !s.hasHead && x != nil {
			if chunk.Head = x.Head(); chunk.Head != nil {
				s.hasHead = true
				s.firstByte.Store(int64(s.age()))
			}
		}
		if len(chunk.Data) > 0 || chunk.Head != nil {
			s.sentBytes.Add(int64(len(chunk.Data)))
			s.lastByte.Store(int64(s.age()))
		}
		switch {
		case errors.Is(err, io.EOF) && (x == nil || s.hasHead): // before its head, the server has hung up
			if s.last = chunk; x != nil {
				chunk.Trailer = x.Trailer()
			}
			return errComplete
		case err != nil && !s.hasHead:
			return fmt.Errorf("%w: the server did not respond: %v", api.ErrFunction, err)
		case err != nil:
			s.last = chunk
			return fmt.Errorf("%w: the response was cut off: %v", api.ErrFunction, err)
		case len(chunk.Data) == 0 || !s.web:
			s.nextPullBy.Store(int64(s.age() + gatewayTimeout))
		}
		s.pulls.reply(chunk)
	}
}

// receiveRequest gives the server the chunks that the gateway pushes. If the server reads no more, the reply has End.
func (s *stream) receiveRequest(ctx context.Context, x sandbox.Exchange) {
	var err error
	for p := s.pushes.next(ctx); p != nil; p = s.pushes.next(ctx) {
		if err == nil && len(p.Data) > 0 {
			if _, err = x.Write(p.Data); err == nil {
				s.lastByte.Store(int64(s.age()))
			}
		}
		if err == nil && p.End {
			if err = x.CloseWrite(p.Trailer); err == nil {
				err = io.EOF
			}
		}
		s.pushes.reply(&wire.Chunk{End: err != nil})
	}
}
