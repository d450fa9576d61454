//go:build integration

package chaos

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"os/exec"
	"slices"
	"sync"
	"testing"

	"github.com/eclipse/paho.golang/packets"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/testkit/mqtttest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// startKillableMQTT starts a Mosquitto that tells which messages count. When killed, it returns to the state of its
// last autosave, although it has confirmed later messages. What it has kept is in the queue of a witness: a session
// that reads nothing until the end. What Rubato has acknowledged is seen by a tap on its connections.
func startKillableMQTT(t *testing.T) *messageBroker {
	needtest.Programs(t, "mosquitto_sub")
	m := mqtttest.Start(t, mqtttest.Config{Persistent: true})
	host, port, err := net.SplitHostPort(m.Address)
	must(t, err)
	b := mqttBroker(t, m)
	const end = "end"
	witness := []string{"-h", host, "-p", port, "-i", "witness", "-c", "-q", "1", "-t", b.topic, "-t", end}
	must(t, exec.CommandContext(t.Context(), "mosquitto_sub", append(witness, "-E")...).Run())
	tap := startTap(t, m.Address)
	b.address, b.kill, b.start = tap.Addr().String(), m.Kill, func() error { m.Start(); return nil }
	b.kept = func() []message {
		m.Publish(end, end)
		ctx, cancel := context.WithTimeout(t.Context(), poller.Timeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, "mosquitto_sub", witness...)
		out, err := cmd.StdoutPipe()
		must(t, err)
		must(t, cmd.Start())
		defer func() { cancel(); _ = cmd.Wait() }() // it says that it was killed
		values := tap.acknowledged()
		lines := bufio.NewScanner(out)
		for lines.Scan() && lines.Text() != end {
			values = append(values, lines.Text())
		}
		if lines.Text() != end {
			t.Fatal("the witness has not received the last message")
		}
		slices.Sort(values)
		messages, err := parseMessages(slices.Compact(values))
		must(t, err)
		return messages
	}
	return b
}

// tap forwards MQTT connections, and records the messages that their clients acknowledge.
type tap struct {
	net.Listener
	mu    sync.Mutex
	acked []string
}

func startTap(t *testing.T, broker string) *tap {
	ln, err := freeport.Listen()
	must(t, err)
	p := &tap{Listener: ln}
	var wg sync.WaitGroup
	t.Cleanup(func() { _ = ln.Close(); wg.Wait() })
	wg.Go(func() {
		for {
			client, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { p.serve(client, broker) })
		}
	})
	return p
}

func (p *tap) serve(client net.Conn, address string) {
	broker, err := net.Dial("tcp", address)
	if err != nil {
		_ = client.Close()
		return
	}
	sent := map[uint16]string{}
	forward := func(ends [2]net.Conn) error {
		defer func() { _, _ = client.Close(), broker.Close() }()
		var raw bytes.Buffer
		for in := io.TeeReader(bufio.NewReader(ends[0]), &raw); ; {
			packet, err := packets.ReadPacket(in)
			if err != nil {
				return err
			}
			p.mu.Lock()
			switch c := packet.Content.(type) {
			case *packets.Publish:
				sent[c.PacketID] = string(c.Payload)
			case *packets.Puback:
				p.acked = append(p.acked, sent[c.PacketID])
			}
			p.mu.Unlock()
			if _, err := raw.WriteTo(ends[1]); err != nil {
				return err
			}
		}
	}
	_ = all([][2]net.Conn{{client, broker}, {broker, client}}, forward) // every connection ends with an error
}

func (p *tap) acknowledged() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.acked)
}
