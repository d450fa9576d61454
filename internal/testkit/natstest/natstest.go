// Package natstest starts an embedded NATS server with JetStream for tests and benchmarks. Only _test.go files may
// import it. Each server has its own loopback port and temporary directory, so tests can run in parallel.
package natstest

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// StartTimeout limits how long Start waits for the server. A start takes about 30 ms.
const StartTimeout = time.Minute

// Start runs a server until the test ends. Connect to its ClientURL, or pass the server to nats.InProcessServer. The
// options may change the server's configuration.
func Start(t testing.TB, options ...func(*server.Options)) *server.Server {
	t.Helper()
	s, err := run(t.TempDir(), options...) // removed after the server has stopped, because cleanups run in reverse order
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stop(s) })
	return s
}

func run(dir string, options ...func(*server.Options)) (*server.Server, error) {
	opts := &server.Options{
		ServerName: "natstest",
		Host:       "127.0.0.1",
		Port:       server.RANDOM_PORT,
		JetStream:  true,
		StoreDir:   dir,
		NoLog:      true,
		NoSigs:     true,
		// Streams reserve their limits. By default, the disk and the memory that are free now would have to be enough.
		JetStreamMaxStore: 256 << 30, JetStreamMaxMemory: 256 << 30,
	}
	for _, change := range options {
		change(opts)
	}
	s, err := server.NewServer(opts)
	if err != nil {
		return nil, fmt.Errorf("natstest start: %w", err)
	}
	s.Start()
	if !s.ReadyForConnections(StartTimeout) {
		stop(s)
		return nil, fmt.Errorf("natstest start: not ready after %v", StartTimeout)
	}
	return s, nil
}

func stop(s *server.Server) {
	s.Shutdown()
	s.WaitForShutdown()
}

// JetStream starts a server and returns a connection to it, which is closed when the test ends.
func JetStream(t testing.TB, options ...func(*server.Options)) jetstream.JetStream {
	t.Helper()
	nc, err := nats.Connect("", nats.InProcessServer(Start(t, options...)))
	if err != nil {
		t.Fatalf("natstest connect: %v", err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatalf("natstest jetstream: %v", err)
	}
	return js
}
