package stage

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
)

const (
	chunkBytes = 64 << 10
	readAhead  = 4 // chunks that may wait for Next
	// bufferTimeout is how long a body of unknown length may take to complete, so that it need not be streamed.
	bufferTimeout = 5 * time.Millisecond
	// MaxBufferedBytes is the size of the largest body that need not be streamed.
	MaxBufferedBytes = api.InlineBytes - chunkBytes
)

// Stream reads the body of a result ahead.
type Stream struct {
	chunks chan []byte
	err    error // why there are no more chunks; set before chunks is closed
	stop   chan struct{}
	close  func() error
}

var _ sandbox.Stream = (*Stream)(nil)

// NewStream starts to read body. The first Close calls onClose.
func NewStream(body io.ReadCloser, onClose func()) *Stream {
	s := &Stream{chunks: make(chan []byte, readAhead), stop: make(chan struct{})}
	s.close = sync.OnceValue(func() error {
		defer onClose()
		close(s.stop)
		return body.Close()
	})
	go s.read(body)
	return s
}

func (s *Stream) read(body io.Reader) {
	defer close(s.chunks)
	for s.err == nil {
		b := make([]byte, chunkBytes)
		var n int
		if n, s.err = body.Read(b); n == 0 {
			continue
		}
		select {
		case s.chunks <- b[:n]:
		case <-s.stop:
			return
		}
	}
}

// Next waits for the first bytes, and adds those that have arrived already.
func (s *Stream) Next(wait time.Duration) (all []byte, err error) {
	select {
	case b, ok := <-s.chunks:
		if !ok {
			return nil, s.err
		}
		all = b
	case <-time.After(wait):
		return nil, nil
	}
	for len(all) <= MaxBufferedBytes {
		select {
		case b, ok := <-s.chunks:
			if !ok {
				return all, nil // the next call returns the error
			}
			all = append(all, b...)
		default:
			return all, nil
		}
	}
	return all, nil
}

// Close closes the body. It is idempotent.
func (s *Stream) Close() error { return s.close() }

// Start returns the whole body if it is short and completes soon, and otherwise its beginning.
func (s *Stream) Start() (first []byte, complete bool, err error) {
	for end := time.Now().Add(bufferTimeout); len(first) <= MaxBufferedBytes; {
		wait := time.Until(end)
		if wait <= 0 {
			break
		}
		b, err := s.Next(wait)
		first = append(first, b...)
		if errors.Is(err, io.EOF) {
			return first, true, nil
		}
		if err != nil {
			return nil, false, err
		}
	}
	return first, false, nil
}
