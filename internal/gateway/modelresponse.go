package gateway

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

const (
	// maxHeld limits what is held back of a response: an incomplete line of an event stream, beyond which it is sent, and
	// a server's error, beyond which it is cut off.
	maxHeld = 64 << 10
	// pingInterval is how long an event stream may be silent. Proxies give up after a minute, and Node.js after five. The
	// first ping begins the response, so a later error has no status code.
	pingInterval = 30 * time.Second
)

// modelResponse relays a model server's response.
type modelResponse struct {
	w       http.ResponseWriter
	calls   *Calls
	dialect dialect
	codex   bool // the caller is Codex

	head   *api.HTTPResponse // nil until it has arrived
	events bool              // the server sends events
	held   []byte

	mu       sync.Mutex     // guards w and the rest until stopPings
	out      *httpio.Writer // nil until the response has begun
	pings    *time.Timer    // nil unless they are on
	midEvent bool           // the last event that was sent is incomplete
	sentData bool           // an event of the server was sent
}

// startPings keeps an event stream alive while its call waits, and while its server is silent.
func (m *modelResponse) startPings() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pings = time.AfterFunc(pingInterval, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.pings != nil && !m.midEvent {
			_ = m.writeLocked([]byte(m.pingLocked()), true, false) // a disconnect cancels the call
		}
	})
}

// pingLocked returns a ping that the caller accepts now. Comments do not reset the idle timeout of Codex, but the
// stream helpers of OpenAI's SDKs reject any event before response.created.
func (m *modelResponse) pingLocked() string {
	switch {
	case m.dialect == dialectAnthropic:
		return "event: ping\ndata: {\"type\": \"ping\"}\n\n"
	case m.dialect == dialectResponses && (m.sentData || m.codex):
		return "event: keepalive\ndata: {\"type\": \"keepalive\"}\n\n"
	}
	return ": ping\n\n"
}

// isCodex recognizes Codex by the header in which it names its front end, such as codex_exec or "Codex Desktop".
func isCodex(h http.Header) bool {
	return strings.HasPrefix(strings.ToLower(h.Get("Originator")), "codex")
}

// stopPings is idempotent.
func (m *modelResponse) stopPings() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.pings != nil {
		m.pings.Stop()
		m.pings = nil
	}
}

// relay returns an error only if nothing but pings was sent.
func (m *modelResponse) relay(ctx context.Context, a *wire.Response) (err error) {
	m.mu.Lock()
	TimingHeaders(m.w.Header(), a)
	m.mu.Unlock()
	switch first := (&wire.Chunk{Head: a.HTTP, Data: a.Result, End: !a.Streams}); {
	case a.Code != api.CodeOK:
	case a.Streams:
		err = m.calls.pull(ctx, a, first, m.send)
	default:
		err = m.send(first)
	}
	m.stopPings()
	if broken, ok := errors.AsType[*streamError](err); ok { // the node's message says "function"
		broken.message = fmt.Sprintf("the model server of node %s: %s", a.Timing.Node,
			strings.TrimPrefix(broken.message, api.ErrFunction.Error()+": "))
	}
	switch {
	case a.Code != api.CodeOK:
		m.dialect.writeFailure(m.w, modelFailure{statusOf(a.Code), a.Code, a.Message, a.RetryMs})
	case m.head != nil && m.head.Status != http.StatusOK:
		m.writeServerError(a.Timing.Node)
	case err == nil || m.out == nil:
		return err
	case isEventStream(m.w.Header()):
		m.dialect.writeError(m.w, "", err)
	default:
		panic(http.ErrAbortHandler) // closes the connection, so that half a body does not look complete
	}
	return nil
}

var errTruncated = errors.New("the rest of the response is not needed")

func (m *modelResponse) send(c *wire.Chunk) error {
	if c.Head != nil {
		if m.head, m.events = c.Head, isEventStream(http.Header(c.Head.Header)); !m.events {
			m.stopPings()
		}
	}
	data := c.Data
	switch {
	case m.head == nil && (c.End || len(data) > 0):
		return fmt.Errorf("%w: the response has no head", api.ErrFunction)
	case m.head == nil:
		return nil
	case m.head.Status != http.StatusOK:
		if m.held = append(m.held, data...); len(m.held) > maxHeld {
			return errTruncated
		}
		return nil
	case m.events: // only whole lines are sent, so that an error event can follow at any time
		data = slices.Concat(m.held, data)
		n := bytes.LastIndexByte(data, '\n') + 1
		if c.End || len(data)-n > maxHeld {
			n = len(data)
		}
		data, m.held = data[:n], data[n:]
	case isEventStream(m.w.Header()):
		return fmt.Errorf("%w: the model server has ignored \"stream\"", api.ErrFunction)
	case len(data) == 0 && !c.End: // until then, an error can have its own status
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sentData = m.sentData || m.events && bytes.Contains(data, []byte("data:"))
	return m.writeLocked(data, m.events, c.End)
}

// writeLocked sends a part of a successful response. None of the server's headers pass.
func (m *modelResponse) writeLocked(data []byte, events, last bool) error {
	if m.out == nil {
		m.out = m.calls.pacer.Writer(m.w)
		switch h := m.w.Header(); {
		case events:
			h.Set("Content-Type", "text/event-stream")
			h.Set("Cache-Control", "no-cache")
			h.Set("X-Accel-Buffering", "no") // for nginx
		case last:
			httpio.ContentHeaders(h, int64(len(data)), true)
		default:
			h.Set("Content-Type", "application/json")
		}
	}
	if m.pings != nil && len(data) > 0 {
		lastLine := data[bytes.LastIndexByte(data[:len(data)-1], '\n')+1:]
		m.midEvent = len(bytes.TrimSpace(lastLine)) > 0
		m.pings.Reset(pingInterval)
	}
	if _, err := m.out.Write(data); err != nil {
		return err
	}
	return m.out.Flush()
}

// writeServerError passes on an error that has the route's form, and puts any other into it.
func (m *modelResponse) writeServerError(node string) {
	var body struct {
		Type  string
		Error struct{ Message string }
	}
	_ = json.Unmarshal(m.held, &body) // it can be any text
	text := fmt.Sprintf("the model server of node %s responded with status %d: %.1000s",
		node, m.head.Status, bytes.TrimSpace(m.held))
	f := modelFailure{m.head.Status, api.CodeFunction, cmp.Or(body.Error.Message, text), retryAfterMs(m.head)}
	switch {
	case f.status < 400:
		f.status, f.message = http.StatusBadGateway, text
	case body.Error.Message != "" && m.out == nil && (m.dialect != dialectAnthropic || body.Type == "error"):
		httpio.WriteError(m.w, f.status, m.held, f.retryMs)
		return
	}
	m.dialect.writeFailure(m.w, f)
}

// retryAfterMs reads the header Retry-After. It returns 0 without one.
func retryAfterMs(head *api.HTTPResponse) int64 {
	value := http.Header(head.Header).Get("Retry-After")
	if at, err := http.ParseTime(value); err == nil {
		return time.Until(at).Milliseconds()
	}
	seconds, _ := strconv.ParseUint(value, 10, 32)
	return 1000 * int64(seconds)
}
