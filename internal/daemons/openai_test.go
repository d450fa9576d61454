package daemons_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/sandbox/attached/servertest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// chatter calls a gateway without authentication as the tenant "guest".
type chatter struct {
	t   *testing.T
	ctx context.Context
	url string
}

func chatBody(model, text string, stream bool) string {
	return fmt.Sprintf(`{"model": %q, "stream": %v, "messages": [{"role": "user", "content": %q}]}`, model, stream, text)
}

// send sends a POST if there is a body. headers alternates names and values.
func (c chatter) send(path, body string, headers ...string) (*http.Response, error) {
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	r, err := http.NewRequestWithContext(c.ctx, method, c.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("X-Tenant", "guest")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return http.DefaultClient.Do(r)
}

// read returns a response's headers, and its status and body as one text.
func (c chatter) read(path, body string, headers ...string) (http.Header, string) {
	resp, err := c.send(path, body, headers...)
	if err != nil {
		return nil, err.Error()
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	return resp.Header, fmt.Sprintf("%d %s %v", resp.StatusCode, text, err)
}

func (c chatter) want(part, path, body string, headers ...string) http.Header {
	c.t.Helper()
	h, got := c.read(path, body, headers...)
	if !strings.Contains(got, part) {
		c.t.Fatalf("%s %.100s: got %.500s, want %q", path, body, got, part)
	}
	return h
}

func (c chatter) untilHas(path, part string, has bool) {
	c.t.Helper()
	polltest.Until(c.t, fmt.Sprintf("%s has %s: %v", path, part, has), func() bool {
		_, got := c.read(path, "")
		return strings.HasPrefix(got, "200") && strings.Contains(got, part) == has
	})
}

// background starts a call. leave disconnects its caller.
func (c chatter) background(body string) (leave func()) {
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithCancel(c.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.read(chatPath, body)
	}()
	return func() { cancel(); <-done }
}

const chatPath = "/v1/chat/completions"

// leaves checks that a caller who disconnects causes no more tokens. model is not loaded yet.
func (c chatter) leaves(server *servertest.Server, model string) {
	c.t.Helper()
	held := func(stage servertest.Stage, n int) {
		c.t.Helper()
		polltest.Until(c.t, fmt.Sprint(n, " requests at stage ", stage), func() bool { return server.Held(stage) == n })
	}
	release := server.Hold(servertest.Loading)
	leave := c.background(chatBody(model, "unwanted", false))
	held(servertest.Loading, 1)
	leave()
	c.untilHas("/v1/nodes?zone=core", `"running":0`, true) // the load goes on, for the next call
	release()

	for _, stage := range []servertest.Stage{servertest.Generating, servertest.Streaming} {
		release := server.Hold(stage)
		leave := c.background(chatBody(model, "first", stage == servertest.Streaming))
		held(stage, 1)
		leaveQueue := c.background(chatBody(model, "unwanted", false))
		c.untilHas("/v1/timeline?zone=core", `"waiting"`, true)
		leaveQueue()
		c.untilHas("/v1/timeline?zone=core", `"waiting"`, false)
		leave()
		held(stage, 0)
		release()
	}
	c.want("[DONE]", chatPath, chatBody(model, "last", true))
	for _, r := range server.Requests() {
		if bytes.Contains(r.Body, []byte("unwanted")) {
			c.t.Error("a call began after its caller had left")
		}
	}
}

// part starts a part of a cluster in one process: the hub, or a site.
func part(
	ctx context.Context, t *testing.T, dir string, change func(*daemons.Options),
) (*daemons.Cluster, *client.Client) {
	t.Helper()
	o := daemons.DefaultOptions(dir, slog.New(slog.NewTextHandler(t.Output(), nil)))
	o.Nodes, o.Schedulers, o.Coordinators, o.Zone.Gateway.Auth = 1, 1, 1, "off"
	change(&o)
	cl := startCluster(ctx, t, o)
	c, err := client.New([]string{cl.GatewayURL(o.Zones[0].Name)})
	if err != nil {
		t.Fatal(err)
	}
	return cl, c
}

// The hub and an edge site each have a server, and both have the model "common".
func TestModelsOfHubAndSite(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // the race detector makes large bodies slow
	defer cancel()
	port, err := freeport.Port()
	must(t, err)
	large := servertest.Ollama(t, servertest.Model{Name: "common"}, servertest.Model{Name: "org/large"},
		servertest.Model{Name: "cold1"}, servertest.Model{Name: "cold2"})
	small := servertest.Ollama(t, servertest.Model{Name: "Common"}, servertest.Model{Name: "small"})
	attach := func(o *daemons.Options, s *servertest.Server) {
		o.Nodes, o.Attach = 0, []daemons.Attachment{{URL: s.URL}}
		o.Zone.Models.Tenant, o.Zone.Models.Callers = "lab", []string{"guest"}
	}
	atHub, _ := part(ctx, t, t.TempDir(), func(o *daemons.Options) {
		o.Zones, o.Leaves, o.Schedulers = []daemons.ZoneSpec{{Name: "core", Tier: "core", Region: "valley"}}, port, 2
		attach(o, large)
	})
	atSite, _ := part(ctx, t, t.TempDir(), func(o *daemons.Options) {
		o.Zones, o.Coordinators = []daemons.ZoneSpec{{Name: "shop", Tier: "edge", Region: "city"}}, 0
		o.Site, o.Hub = "shop", servers.Hub{Addresses: []string{fmt.Sprint("127.0.0.1:", port)}}
		attach(o, small)
	})
	hub, site := chatter{t, ctx, "http://" + atHub.Zones[1].Addr}, chatter{t, ctx, atSite.GatewayURL("shop")} // a standby
	hub.untilHas("/v1/models", `"small:latest"`, true)
	site.untilHas("/v1/models", `"org/large:latest"`, true)

	picture := chatBody("org/large", strings.Repeat("x", api.MaxPayloadBytes+1), true)
	site.want("[DONE]", chatPath, picture) // if it is slow, a ping begins the response, without X-Zone
	if all := large.Requests(); !strings.HasPrefix(string(all[len(all)-1].Body), picture[:len(picture)-1]) {
		t.Error("the server got another body")
	}
	if h := site.want("[DONE]", chatPath, chatBody("org/large", "", true)); h.Get("X-Zone") != "core" {
		t.Errorf("the site's call ran in zone %q", h.Get("X-Zone"))
	}
	id := hub.want(small.URL, chatPath, chatBody("small", strings.Repeat("x", 1<<20), false)).Get("X-Request-Id")
	hub.want(`"caller":"guest"`, "/v1/invocations/"+id+"/explain", "")
	hub.want("model_not_found", chatPath, chatBody("small", "", false), "X-Tenant", "stranger")
	hub.want(`"version":1,`, "/v1/functions/"+api.ModelFunction("common"), "", "X-Tenant", "lab")

	hub.leaves(large, "cold1")
	site.leaves(large, "cold2")
	release := large.Hold(servertest.Streaming)
	hub.want(`"code":"deadline"}}`, chatPath, chatBody("cold2", "", true), "X-Deadline-Ms", "500")
	polltest.Until(t, "the end of the late stream", func() bool { return large.Held(servertest.Streaming) == 0 })
	release()

	down(t, atHub)
	small.Add(servertest.Model{Name: "new"})
	site.untilHas("/v1/models", "org/large", false)
	site.want("[DONE]", chatPath, chatBody("common", "", true))
	site.want("503", chatPath, chatBody("org/large", "", true))
	site.untilHas("/v1/doctor", "cannot deploy a model", true)
	site.want("no link to the hub", chatPath, chatBody("new", "", true))
}
