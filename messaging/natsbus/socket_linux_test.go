package natsbus

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// muteServers starts n servers that send nothing after the handshake. The channel has their connections.
func muteServers(t *testing.T, n int) (Config, <-chan net.Conn) {
	cfg, accepted := DefaultConfig(), make(chan net.Conn, 2)
	cfg.URLs, cfg.PingInterval = nil, time.Hour
	for range n {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		t.Cleanup(func() { _ = ln.Close() })
		cfg.URLs = append(cfg.URLs, "nats://"+ln.Addr().String())
		go greet(t, ln, accepted)
	}
	return cfg, accepted
}

func greet(t *testing.T, ln net.Listener, accepted chan<- net.Conn) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		t.Cleanup(func() { _ = conn.Close() })
		_, _ = conn.Write([]byte("INFO {\"max_payload\":1048576}\r\nPONG\r\n"))
		_, err = conn.Read(make([]byte, 1))
		if err != nil { // the client has only measured the distance
			continue
		}
		select {
		case accepted <- conn:
		default:
		}
	}
}

func connectMute(t *testing.T, connect func(Config, *slog.Logger) (*Bus, error), cfg Config) *Bus {
	b, err := connect(cfg, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(b.nc.Close)
	return b
}

func wantReset(t *testing.T, conn net.Conn, want bool) {
	t.Helper()
	_, err := io.Copy(io.Discard, conn)
	if errors.Is(err, syscall.ECONNRESET) != want {
		t.Errorf("the server has read until %v; want a reset: %v", err, want)
	}
}

func TestSilentServerGetsAResetOnBothConnections(t *testing.T) {
	t.Parallel()
	cfg, accepted := muteServers(t, 2)
	watched := cfg
	watched.SilenceTimeout = 2 * time.Second
	first := connectMute(t, Connect, watched)
	connectMute(t, first.ConnectBeside, cfg)
	wantReset(t, <-accepted, true)
	wantReset(t, <-accepted, true)
}

func TestSilentServerGetsAResetWithOneURL(t *testing.T) {
	t.Parallel()
	cfg, accepted := muteServers(t, 1)
	cfg.PingInterval = time.Second
	connectMute(t, Connect, cfg)
	wantReset(t, <-accepted, true)
}

func TestMoveAndShutdownSendNoReset(t *testing.T) {
	t.Parallel()
	cfg, accepted := muteServers(t, 2)
	first := connectMute(t, Connect, cfg)
	connectMute(t, first.ConnectBeside, cfg)
	left := []net.Conn{<-accepted, <-accepted}
	must(t, first.nc.ForceReconnect())
	for _, conn := range left {
		wantReset(t, conn, false)
	}
	first.nc.Close()
	wantReset(t, <-accepted, false)
}

func TestBacklogCountsOnlyWhileTheServerTakesIt(t *testing.T) {
	t.Parallel()
	cfg, accepted := muteServers(t, 1)
	conn, err := new(sockets).Dial("tcp", hostOf(cfg.URLs[0]))
	must(t, err)
	defer func() { _ = conn.Close() }()
	go func() { _, _ = conn.Write(make([]byte, 64<<20)) }()
	s, server := conn.(*socket), <-accepted
	polltest.Until(t, "a server that reads nothing is silent", func() bool {
		s.check()
		return s.silent.Load()
	})
	polltest.Until(t, "a server that reads is not silent", func() bool {
		_, err := io.CopyN(io.Discard, server, 256<<10)
		must(t, err)
		s.check()
		return !s.silent.Load()
	})
}
