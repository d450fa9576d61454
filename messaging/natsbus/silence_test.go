package natsbus_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/relay"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/natsbus"
)

// connectTwice connects as a daemon does. Its pings alone would leave a silent server only after hours.
func connectTwice(t *testing.T, urls []string) (first, second *natsbus.Bus) {
	t.Helper()
	cfg := natsbus.DefaultConfig()
	cfg.URLs, cfg.PingInterval, cfg.SilenceTimeout = urls, time.Hour, time.Second
	first, err := natsbus.Connect(cfg, quiet)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = first.Close() })
	cfg.SilenceTimeout = 0
	second, err = first.ConnectBeside(cfg, quiet)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = second.Close() })
	return first, second
}

func TestBothConnectionsLeaveASilentServer(t *testing.T) {
	t.Parallel()
	s := natstest.Start(t)
	links, urls := map[string]*relay.Relay{}, []string{}
	for range 4 { // to a client, each link is a server
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		link := relay.New(ln, s.Addr().String())
		t.Cleanup(link.Close)
		links[link.Addr()] = link
		urls = append(urls, "nats://"+link.Addr())
	}
	first, second := connectTwice(t, urls)
	requests := make(chan string, 1)
	_, err := second.Subscribe("slow", "", func(m *messaging.Msg) { requests <- m.Reply })
	if err == nil {
		err = second.Flush(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	replied := make(chan error)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_, err := first.Request(ctx, "slow", nil)
		replied <- err
	}()
	replyTo := <-requests
	for range 2 {
		silent := first.Conn().ConnectedAddr()
		if other := second.Conn().ConnectedAddr(); other != silent {
			t.Fatalf("the connections use %s and %s", silent, other)
		}
		links[silent].Cut(true)
		polltest.Until(t, "both have moved to one server", func() bool {
			now := first.Conn().ConnectedAddr()
			return now != "" && now != silent && second.Conn().ConnectedAddr() == now
		})
	}
	if err := first.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := second.Publish(replyTo, nil); err != nil {
		t.Fatal(err)
	}
	if err := <-replied; err != nil {
		t.Errorf("a request from before the moves: %v", err)
	}
}

// A server that reads nothing blocks the client's writes, and with them the library's own check of its pings.
func TestBlockedWriteDoesNotKeepASilentServer(t *testing.T) {
	t.Parallel()
	s := natstest.Start(t)
	hung, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = hung.Close() }()
	go func() {
		for {
			conn, err := hung.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { _ = conn.Close() })
			_, _ = conn.Write([]byte("INFO {\"max_payload\":1048576,\"headers\":true}\r\nPONG\r\n"))
		}
	}()
	var bus *natsbus.Bus
	polltest.Until(t, "a bus has chosen the server that hangs", func() bool {
		bus, _ = connectTwice(t, []string{"nats://" + hung.Addr().String(), s.ClientURL()})
		return bus.Conn().ConnectedAddr() == hung.Addr().String()
	})
	began := time.Now()
	for bus.Cuts() == 0 {
		_ = bus.Publish("flood", make([]byte, 512<<10)) // it fails when the socket is closed
	}
	if took := time.Since(began); took >= bus.Conn().Opts.FlusherTimeout {
		t.Errorf("the bus has waited for its write timeout: %v", took)
	}
	polltest.Until(t, "it has moved", func() bool { return bus.Conn().ConnectedAddr() == s.Addr().String() })
}

func TestOnlyServerKeepsItsSlowPings(t *testing.T) {
	t.Parallel()
	first, _ := connectTwice(t, []string{natstest.Start(t).ClientURL()})
	if got := first.Conn().Opts.PingInterval; got != time.Hour {
		t.Errorf("it pings every %v", got)
	}
}
