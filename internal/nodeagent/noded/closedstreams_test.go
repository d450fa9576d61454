package noded

import (
	"context"
	"io"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// chunkList is a response body. An empty chunk is a pause.
type chunkList []string

func (l *chunkList) Next(time.Duration) (data []byte, err error) {
	if len(*l) == 0 {
		return nil, io.EOF
	}
	data, *l = []byte((*l)[0]), (*l)[1:]
	return data, nil
}

func (*chunkList) Close() error { return nil }

func TestClosedStreamRepeatsItsLastReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, replies := gatewayInbox(t)
		all := &streams{conn: conn}
		ctx, cancel := context.WithCancelCause(t.Context())
		s := all.open(&wire.Run{Call: api.Invocation{ID: "i"}}, &nodeagent.Event{}, &chunkList{"first", "", "last"}, cancel)
		for n := range 3 {
			all.onPull(&wire.Pull{ID: "i", N: n}, "lost")
		}
		s.serve(ctx, false, nil)
		all.finish(s)

		pull := func(n int, probe bool) *wire.Chunk {
			all.onPull(&wire.Pull{ID: "i", N: n, Probe: probe}, "gateway")
			return <-replies
		}
		<-time.After(closedRetention - time.Second)
		for n, want := range []string{"first", "last", ""} {
			if c := pull(n, true); c.Pending || c.End {
				t.Errorf("after this reply to its probe, a gateway does not repeat request %d: %+v", n, c)
			}
			if c := pull(n, false); string(c.Data) != want || c.End != (n > 0) || c.Err != "" {
				t.Errorf("chunk %d is %+v, want %q", n, c, want)
			}
		}
		<-time.After(2 * time.Second)
		if c := pull(1, false); c.Err == "" {
			t.Errorf("the stream has not expired: %+v", c)
		}
	})
}

func TestClosedStreamsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var closed closedStreams
		last := &wire.Chunk{Data: make([]byte, 0, maxClosedBytes/3)}
		for i := range 3 {
			w := newWindows(nil)
			w.pulls.close(last)
			closed.add(strconv.Itoa(i), w)
		}
		if closed.find("0") != nil || closed.find("1") == nil {
			t.Error("want only the oldest stream forgotten")
		}
	})
}

// hungUp is a server that has closed its connection before the head of a response.
type hungUp struct {
	sandbox.Exchange
}

func (hungUp) Next(time.Duration) ([]byte, error) { return nil, io.EOF }
func (hungUp) Head() *api.HTTPResponse            { return nil }
func (hungUp) Close() error                       { return nil }

func TestServerThatHangsUpDuringAnUploadFailsTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := gatewayInbox(t)
		all := &streams{conn: conn}
		ctx, cancel := context.WithCancelCause(t.Context())
		run := &wire.Run{Call: api.Invocation{ID: "i", HTTP: &api.HTTPRequest{}}}
		s := all.open(run, &nodeagent.Event{}, hungUp{}, cancel)
		all.onPull(&wire.Pull{ID: "i"}, "lost")
		if ev := s.serve(ctx, false, nil); ev.Code != api.CodeFunction {
			t.Errorf("the stream ends with %+v", ev)
		}
	})
}
