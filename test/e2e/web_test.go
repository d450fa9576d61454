package e2e

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/gorilla/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// A web server behaves behind Rubato as it does alone, in its own zone and through another one.
func TestWebServerBehindRubato(t *testing.T) {
	t.Parallel()
	s := newSystem(t)
	s.globals(1)
	core, edge := s.zone("core", "core", "core-s1"), s.zone("edge", "edge", "edge-s1")
	s.node("core", "core-n1", 4)
	nodesUp(t, connect(t, "default", core), 1)
	deployWeb(t, []string{core, edge}, "--only-zone", "core")

	alone := freePort(t)
	_, port, _ := net.SplitHostPort(alone)
	cmd := exec.Command(webProgram(t))
	cmd.Env = append(os.Environ(), "PORT="+port)
	t.Cleanup(spawn(t, "web", cmd).kill)
	polltest.NoError(t, "listening", func() error { _, err := visit(alone).get("/"); return err })

	for name, gateway := range map[string]string{"same zone": core, "second zone": edge} {
		t.Run(name, func(t *testing.T) {
			for _, http2 := range []bool{false, true} {
				direct, proxied := visit(alone), visit(gateway)
				direct.http2, proxied.http2 = http2, http2
				t.Run(fmt.Sprint("http2=", http2), func(t *testing.T) {
					compareExchanges(t, direct, proxied)
					testFullDuplex(t, proxied)
				})
			}
			t.Run("WebSocket", func(t *testing.T) { testWebSocket(t, visit(gateway)) })
			t.Run("gRPC", func(t *testing.T) { testGRPC(t, gateway) })
		})
	}
	t.Run("reserved headers", func(t *testing.T) {
		r := visit(core).request(http.MethodGet, "/", nil)
		r.Header = http.Header{"X-Rubato-Inputs": {"forged"}, "X_rubato_remote_addr": {"forged"}, "Script_name": {"forged"}}
		if got, err := visit(core).text(r); err != nil || strings.Contains(got, "forged") {
			t.Errorf("the server got %s, %v", got, err)
		}
	})
}

// webRequest is a request of compareExchanges.
type webRequest struct {
	method, target  string
	header, trailer http.Header
	bytes           int
	chunked         bool
}

var webRequests = map[string]webRequest{
	"escaped path":   {method: "GET", target: "/a%2Fb/%C3%A4;v=1/?x=1&x=%202&y=a+b;c"},
	"empty query":    {method: "GET", target: "/a?"},
	"path of an API": {method: "DELETE", target: "/v1/functions/web"},
	"unusual method": {method: "PROPFIND", target: "/dav", bytes: 10},
	"repeated and binary headers": {method: "GET", target: "/", header: http.Header{
		"Accept": {"a/b", "c/d"}, "Cookie": {"k=v; l=w"}, "X-Latin": {"\xe4"}, "X-Empty": {""}, "User-Agent": {""},
		"Authorization": {"Basic dTpw"}, "Accept-Encoding": {"br"}, "Range": {"bytes=0-9"},
	}},
	"empty body":         {method: "POST", target: "/"},
	"body with a GET":    {method: "GET", target: "/", bytes: 10},
	"largest short body": {method: "POST", target: "/", bytes: 256 << 10},
	"shortest long body": {method: "POST", target: "/", bytes: 256<<10 + 1},
	"long body":          {method: "PUT", target: "/", bytes: 9 << 20, header: http.Header{"Expect": {"100-continue"}}},
	"chunked body":       {method: "POST", target: "/", bytes: 100, chunked: true, trailer: http.Header{"X-Sum": {"1"}}},
	"long chunked body": {
		method: "POST", target: "/", bytes: 7 << 20, chunked: true, trailer: http.Header{"X-Sum": {"1"}},
	},
	"body that is not read": {method: "POST", target: "/respond?status=413&bytes=5&type=a/b", bytes: 300 << 10},

	"cookies":  {method: "GET", target: "/respond?Set-Cookie=a%3D1&Set-Cookie=b%3D2&Link=x&Link=y&X-Latin=%E4"},
	"redirect": {method: "GET", target: "/respond?status=302&Location=/login"},
	"error":    {method: "GET", target: "/respond?status=500&bytes=20&type=text/html"},
	"no type":  {method: "GET", target: "/respond?bytes=20"},
	"encoded":  {method: "GET", target: "/respond?bytes=20&type=text/css&Content-Encoding=gzip"},
	"HEAD":     {method: "HEAD", target: "/respond?Content-Length=123456789&type=a/b"},
	"204":      {method: "GET", target: "/respond?status=204"},
	"304":      {method: "GET", target: "/respond?status=304&Etag=x"},

	"long response":         {method: "GET", target: "/respond?bytes=9000000&Content-Length=9000000&type=a/b"},
	"long chunked response": {method: "GET", target: "/respond?bytes=9000000&type=a/b&trailer=1"},
	"announced trailer":     {method: "GET", target: "/respond?bytes=9&type=a/b&Trailer=X-Sum&flush&trailer=1"},
	"unannounced trailer":   {method: "GET", target: "/respond?bytes=9&type=a/b&flush&trailer=1"},
	"aborted response":      {method: "GET", target: "/respond?bytes=900000&type=a/b&flush&abort"},
}

// observed is what the client and, for the route that describes requests, the server see.
type observed struct {
	Status          int
	Header, Trailer http.Header
	Body            string // its SHA-256
	Broken          bool
	Request         map[string]any
}

// Headers that a reverse proxy adds or consumes.
var (
	proxyRequestHeaders = []string{
		"X-Forwarded-For", "X-Forwarded-Proto", "X-Call-Id", "X-Rubato-Remote-Addr", "X-Request-Id", "Expect",
	}
	proxyResponseHeaders = []string{
		"Date", "X-Call-Id", "X-Request-Id", "X-Start-Time", "X-Duration-Seconds", "Connection",
		"Server-Timing", "X-Decision", "X-Estimate", "X-Fetched-Bytes", "X-Function-Version", "X-Model-Version",
		"X-Node", "X-Start-Type", "X-Zone",
	}
)

func (c webRequest) observe(t *testing.T, v visitor) observed {
	t.Helper()
	var body io.Reader
	if c.bytes > 0 {
		pattern := []byte("\xff\x00rubato\n")
		if body = bytes.NewReader(bytes.Repeat(pattern, c.bytes/len(pattern)+1)[:c.bytes]); c.chunked {
			body = io.MultiReader(body)
		}
	}
	r := v.request(c.method, c.target, body)
	r.Trailer, r.Header = c.trailer, http.Header{"User-Agent": {"test"}}
	maps.Copy(r.Header, c.header)
	resp, err := v.do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	o := observed{Status: resp.StatusCode, Header: resp.Header, Trailer: resp.Trailer, Broken: err != nil}
	for _, k := range proxyResponseHeaders {
		o.Header.Del(k)
	}
	if json.Unmarshal(got, &o.Request) == nil && o.Status == http.StatusOK {
		o.Header.Del("Content-Length") // of the description
		for _, k := range proxyRequestHeaders {
			delete(o.Request["Header"].(map[string]any), k)
		}
	} else if err == nil {
		o.Body = fmt.Sprintf("%x", sha256.Sum256(got))
	}
	return o
}

func compareExchanges(t *testing.T, direct, proxied visitor) {
	for name, c := range webRequests {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(c.observe(t, direct), c.observe(t, proxied)); diff != "" {
				t.Errorf("-direct +through Rubato:\n%s", diff)
			}
		})
	}
}

// The caller sends each line only when the last one has come back.
func testFullDuplex(t *testing.T, v visitor) {
	body, send := io.Pipe()
	defer func() { _ = send.Close() }()
	resp, err := v.do(v.request(http.MethodPost, "/duplex", body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewReader(resp.Body)
	for _, line := range []string{"one\n", "two\n", "three\n"} {
		if _, err := io.WriteString(send, line); err != nil {
			t.Fatal(err)
		}
		if got, err := lines.ReadString('\n'); got != line {
			t.Fatalf("sent %q, got %q, %v", line, got, err)
		}
	}
	_ = send.Close()
	if rest, err := io.ReadAll(lines); len(rest) > 0 || err != nil {
		t.Errorf("after the end: %q, %v", rest, err)
	}
}

func testWebSocket(t *testing.T, v visitor) {
	conn, err := v.socket(t)
	if err != nil {
		t.Fatal(err)
	}
	if got := conn.Subprotocol(); got != "chat" {
		t.Errorf("subprotocol %q", got)
	}
	for _, message := range []string{"hello", "", strings.Repeat("\x00\xff", 1<<20), "bye"} {
		if err := echoes(conn, message); err != nil {
			t.Fatal(err)
		}
	}
	if err := conn.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(4001, "")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := conn.ReadMessage(); !websocket.IsCloseError(err, 4001) {
		t.Errorf("the server's close frame: %v", err)
	}
}

func testGRPC(t *testing.T, gateway string, options ...grpc.DialOption) {
	defaults := []grpc.DialOption{
		grpc.WithAuthority(webHost), grpc.WithNoProxy(), grpc.WithTransportCredentials(insecure.NewCredentials()),
	}
	conn, err := grpc.NewClient(gateway, append(defaults, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	c, ctx := pb.NewTestServiceClient(conn), metadata.AppendToOutgoingContext(t.Context(), "color", "blue")
	payloads := [][]byte{[]byte("short"), bytes.Repeat([]byte("long"), 500<<10), nil}
	for _, p := range payloads {
		var trailer metadata.MD
		resp, err := c.UnaryCall(ctx, &pb.SimpleRequest{Payload: &pb.Payload{Body: p}}, grpc.Trailer(&trailer))
		if err != nil || !bytes.Equal(resp.GetPayload().GetBody(), p) || fmt.Sprint(trailer["color"]) != "[blue]" {
			t.Errorf("unary call with %d bytes: %.80v, trailer %v, %v", len(p), resp, trailer, err)
		}
	}
	_, err = c.UnaryCall(ctx, &pb.SimpleRequest{ResponseStatus: &pb.EchoStatus{Code: 5, Message: "kein Käse"}})
	if s := status.Convert(err); s.Code() != codes.NotFound || s.Message() != "kein Käse" {
		t.Errorf("the server's error: %v", err)
	}
	stream, err := c.FullDuplexCall(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range payloads {
		if err := stream.Send(&pb.StreamingOutputCallRequest{Payload: &pb.Payload{Body: p}}); err != nil {
			t.Fatal(err)
		}
		if resp, err := stream.Recv(); err != nil || !bytes.Equal(resp.GetPayload().GetBody(), p) {
			t.Fatalf("message with %d bytes: %.80v, %v", len(p), resp, err)
		}
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
		t.Errorf("the end of the stream: %v", err)
	}
}
