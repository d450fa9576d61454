// Command web is a web server for tests. It speaks HTTP/1.1, HTTP/2 without TLS, WebSocket and gRPC on $PORT, and knows
// nothing of Rubato.
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/gorilla/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

var (
	instance = strconv.FormatInt(time.Now().UnixNano(), 36) // each sandbox has the same process ID
	rpc      = grpc.NewServer()
)

func main() {
	pb.RegisterTestServiceServer(rpc, service{})
	mux := http.NewServeMux()
	mux.HandleFunc("/", describe)
	mux.HandleFunc("/respond", respond)
	mux.HandleFunc("/events", events)
	mux.HandleFunc("/duplex", duplex)
	mux.HandleFunc("/socket", socket)
	mux.HandleFunc("/instance", func(w http.ResponseWriter, r *http.Request) {
		ms, _ := strconv.Atoi(r.FormValue("ms"))
		<-time.After(time.Duration(ms) * time.Millisecond)
		fmt.Fprint(w, instance)
	})
	mux.HandleFunc("/hang", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	mux.Handle("/grpc.testing.TestService/", rpc)
	s := http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT"), Handler: mux, Protocols: new(http.Protocols)}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	log.Fatal(s.ListenAndServe())
}

// describe responds with the request as the server sees it.
func describe(w http.ResponseWriter, r *http.Request) {
	sum := sha256.New()
	n, err := io.Copy(sum, r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	quoted := map[string]string{} // JSON would replace bytes that are not UTF-8
	for k, values := range r.Header {
		quoted[k] = fmt.Sprintf("%q", values)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{
		"Method": r.Method, "Target": r.RequestURI, "Host": r.Host, "Header": quoted, "Length": r.ContentLength,
		"Bytes": n, "Sum": sum.Sum(nil), "Trailer": r.Trailer,
	})
}

// respond sends the response that the query describes, and reads no body.
func respond(w http.ResponseWriter, r *http.Request) {
	q, h := r.URL.Query(), w.Header()
	h["Content-Type"] = q["type"]
	for k, values := range q {
		if k == http.CanonicalHeaderKey(k) {
			h[k] = values
		}
	}
	code, _ := strconv.Atoi(q.Get("status"))
	size, _ := strconv.Atoi(q.Get("bytes"))
	w.WriteHeader(max(code, http.StatusOK))
	pattern := bytes.Repeat([]byte("\x00\xff0123456789abc"), 4<<10)
	for ; size > 0; size -= len(pattern) {
		if _, err := w.Write(pattern[:min(size, len(pattern))]); err != nil {
			return
		}
	}
	if q.Has("flush") {
		_ = http.NewResponseController(w).Flush()
	}
	if q.Has("abort") {
		panic(http.ErrAbortHandler)
	}
	if q.Has("trailer") {
		h.Set(http.TrailerPrefix+"X-Sum", q.Get("trailer"))
	}
}

// events sends a line every 20 ms, without end.
func events(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	for i, tick := 0, time.Tick(20*time.Millisecond); r.Context().Err() == nil; i++ {
		fmt.Fprintln(w, i)
		_ = http.NewResponseController(w).Flush()
		<-tick
	}
}

// duplex returns each part of the body as soon as it arrives.
func duplex(w http.ResponseWriter, r *http.Request) {
	conn := http.NewResponseController(w)
	_ = conn.EnableFullDuplex()
	w.Header().Set("Content-Type", "application/octet-stream")
	b := make([]byte, 32<<10)
	for err := conn.Flush(); err == nil; _ = conn.Flush() {
		var n int
		n, err = r.Body.Read(b)
		_, _ = w.Write(b[:n])
	}
}

// socket returns each message of a WebSocket.
func socket(w http.ResponseWriter, r *http.Request) {
	conn, err := (&websocket.Upgrader{Subprotocols: []string{"chat"}}).Upgrade(w, r, nil)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	for {
		kind, message, err := conn.ReadMessage()
		if err != nil || conn.WriteMessage(kind, message) != nil {
			return
		}
	}
}

type service struct {
	pb.UnimplementedTestServiceServer
}

// UnaryCall returns the payload, with the metadata "color" as a trailer, or the status that the request names.
func (service) UnaryCall(ctx context.Context, r *pb.SimpleRequest) (*pb.SimpleResponse, error) {
	if s := r.GetResponseStatus(); s != nil {
		return nil, status.Error(codes.Code(s.GetCode()), s.GetMessage())
	}
	err := grpc.SetTrailer(ctx, metadata.MD{"color": metadata.ValueFromIncomingContext(ctx, "color")})
	return &pb.SimpleResponse{Payload: r.GetPayload()}, err
}

// FullDuplexCall returns each payload.
func (service) FullDuplexCall(s pb.TestService_FullDuplexCallServer) error {
	for {
		r, err := s.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = s.Send(&pb.StreamingOutputCallResponse{Payload: r.GetPayload()})
		}
		if err != nil {
			return err
		}
	}
}
