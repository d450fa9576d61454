package attached_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/attached"
)

const (
	chatPath  = "/v1/chat/completions"
	embedPath = "/v1/embeddings"
)

// node is a running client of a server.
type node struct {
	*attached.Server
	t    *testing.T
	stop func()
}

// attach returns after the first poll.
func attach(t *testing.T, cfg attached.Config) *node {
	t.Helper()
	s, err := attached.New(cfg, 0, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	n := &node{s, t, func() { cancel(); running.Wait() }}
	t.Cleanup(n.stop)
	s.Refresh(ctx)
	return n
}

func (n *node) load(model string) {
	n.t.Helper()
	if _, err := n.Load(n.t.Context(), model); err != nil {
		n.t.Fatal(err)
	}
}

// loaded lists the loaded models of the state, and sums their memory.
func (n *node) loaded() (names string, mb int) {
	for _, m := range n.State().Models {
		if m.Loaded {
			names, mb = strings.TrimSpace(names+" "+m.Name), mb+m.MemoryMB
		}
	}
	return names, mb
}

func (n *node) wantLoaded(want string) {
	n.t.Helper()
	if got, _ := n.loaded(); got != want {
		n.t.Fatalf("loaded: %q, want %q", got, want)
	}
}

func (n *node) remarks() (text string) {
	for _, r := range n.Remarks() {
		text += r.Problem + " " + r.Fix + "\n"
	}
	return text
}

func post(path, body string) *sandbox.Call {
	head := &api.HTTPRequest{Method: http.MethodPost, Target: path}
	return &sandbox.Call{Payload: []byte(body), Streams: true, HTTP: head}
}

// chat returns a call. fields are further ones of its body, each with a leading comma.
func chat(model, fields string) *sandbox.Call {
	return post(chatPath, `{"model": "`+model+`", "messages": [{"role": "user", "content": "hi"}]`+fields+`}`)
}

// call returns a whole response.
func (n *node) call(model string, c *sandbox.Call) (head *api.HTTPResponse, body string) {
	n.t.Helper()
	res, err := n.Model(model).Invoke(n.t.Context(), c)
	if err != nil {
		n.t.Fatal(err)
	}
	if body = string(res.Payload); res.Rest != nil {
		defer func() { _ = res.Rest.Close() }()
		for err == nil {
			var b []byte
			b, err = res.Rest.Next(time.Minute)
			body += string(b)
		}
		if !errors.Is(err, io.EOF) {
			n.t.Fatal(err)
		}
	}
	return res.HTTP, body
}

// invoke starts a call, and returns the channel of its error.
func (n *node) invoke(ctx context.Context, model string, c *sandbox.Call) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := n.Model(model).Invoke(ctx, c)
		done <- err
	}()
	return done
}

func wantError(t *testing.T, err, kind error, text string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %v with %q", err, kind, text)
	}
}
