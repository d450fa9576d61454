package noded

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/sandbox"
)

const (
	// chunkTimeout is how long a gateway waits for a chunk, until it gets an empty one. It notices a lost node soon.
	chunkTimeout = 2 * time.Second
	// pullTimeout is how long a stream stays open without a request for a chunk.
	pullTimeout = 30 * time.Second
	// maxPulls limits the waiting requests of one stream.
	maxPulls = 16
)

// streams serves the bodies of streamed results to gateways. It is safe for concurrent use.
type streams struct {
	conn *messaging.Conn
	log  *slog.Logger

	mu sync.Mutex
	by map[string]chan pull // by the call's ID
}

// pull is a request for a chunk.
type pull struct {
	wire.Pull
	reply string
}

func (s *streams) open(id string) chan pull {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := make(chan pull, maxPulls)
	s.by[id] = c
	return c
}

func (s *streams) close(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.by, id)
}

// onPull passes a request on to its stream. If there is none, or too many requests wait, the reply says so.
func (s *streams) onPull(m *messaging.Msg) {
	p, ok := messaging.Decode[wire.Pull](s.conn, m)
	if !ok {
		return
	}
	s.mu.Lock()
	c := s.by[p.ID]
	s.mu.Unlock()
	select {
	case c <- pull{*p, m.Reply}:
		if p.Stop {
			s.reply(m.Reply, &wire.Chunk{End: true})
		}
	default:
		s.reply(m.Reply, &wire.Chunk{End: true, Err: "the answer has ended, or too many ask for it"})
	}
}

func (s *streams) reply(to string, chunk *wire.Chunk) {
	if to != "" {
		s.conn.Send(to, chunk)
	}
}

// serve sends a body in chunks until it is complete, its caller has left, ctx is done, or it has stalled for timeout.
// Then it closes the body.
func (s *streams) serve(ctx context.Context, body sandbox.Stream, pulls <-chan pull, timeout time.Duration) {
	defer func() {
		if err := body.Close(); err != nil {
			s.log.Debug("close an answer", "err", err)
		}
	}()
	abandoned := time.NewTimer(pullTimeout)
	defer abandoned.Stop()
	early := map[int]pull{} // requests can overtake each other
	for next, last := 0, time.Now(); ; next++ {
		p, ok := early[next]
		for !ok {
			select {
			case q := <-pulls:
				if q.Stop {
					return
				}
				if len(early) < maxPulls {
					early[q.N] = q
				}
				p, ok = early[next]
			case <-abandoned.C:
				return
			case <-ctx.Done():
				return
			}
		}
		delete(early, next)
		abandoned.Reset(pullTimeout)
		b, err := body.Next(chunkTimeout)
		out := &wire.Chunk{Data: b, End: err != nil}
		switch {
		case len(b) > 0:
			last = time.Now()
		case err != nil && !errors.Is(err, io.EOF):
			out.Err = "the function's answer was cut off: " + err.Error()
		case err == nil && time.Since(last) > timeout:
			out.End, out.Err = true, "the function's answer did not go on within "+timeout.String()
		}
		if s.reply(p.reply, out); out.End {
			return
		}
	}
}
